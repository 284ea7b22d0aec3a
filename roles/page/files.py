"""Render the configuration and the unit of the status page's own nginx."""

from pathlib import Path

from meshctl.host.base import Files, text
from meshctl.services import page_server, tls
from meshctl.services.systemd import resident
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology, endpoint
from meshctl.topology.duties import watchers
from meshctl.topology.monitoring import PROMETHEUS, Page

DIRECTORY = "/usr/local/lib/meshctl/page"
CONFIG = f"{DIRECTORY}/nginx.conf"
LOGIN = f"{DIRECTORY}/htpasswd"
PROGRAM = "/usr/sbin/nginx"
DOCUMENT_ROOT = "/usr/share/nginx/html"
"""The directory on which the unit mounts that of the page, in its own mount namespace."""
CHART_LIBRARY = "/usr/share/javascript/chart.js/chart.min.js"

_WAITING = Path(__file__).with_name("templates").joinpath("waiting.html").read_text(encoding="utf-8")


def server_files(topology: Topology, page: Page, node: Node) -> Files:
    """Return the server's files, except the one with the password's hash."""
    templates = environment(__package__)
    config = templates.get_template("nginx.conf.j2").render(
        port=page.port,
        addresses=_addresses(topology, node, page.port),
        families=_families(topology, node),
        prometheus=[endpoint(one.loopback, PROMETHEUS) for one in _nearest_first(topology, node)],
        credentials=f"/run/credentials/{page_server.UNIT}",
        document_root=DOCUMENT_ROOT,
        directory=DIRECTORY,
        chart_library=CHART_LIBRARY,
    )
    unit = templates.get_template("unit.j2").render(
        program=PROGRAM, config=CONFIG, login=LOGIN, tls=tls, server=page_server, document_root=DOCUMENT_ROOT
    )
    return {
        CONFIG: text(config),
        f"{DIRECTORY}/waiting.html": text(_WAITING),
        resident.unit_file(page_server.UNIT): text(unit),
    }


def _addresses(topology: Topology, node: Node, port: int) -> list[str]:
    """Return the endpoints at which the page is served. If the host has only a DNS name, all addresses are used."""
    if node.management_address is None:
        return []
    floating = [topology.floating.address] if topology.floating else []
    return [endpoint(address, port) for address in (node.management_address, *floating)]


def _families(topology: Topology, node: Node) -> list[int]:
    own = node.management_address.version if node.management_address else 4
    return sorted({own, topology.floating.address.version if topology.floating else own})


def _nearest_first(topology: Topology, node: Node) -> list[Node]:
    return sorted(watchers(topology), key=lambda watcher: watcher.name != node.name)
