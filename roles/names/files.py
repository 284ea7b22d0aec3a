"""The configuration and the units of the name server, and the unit of the agent's program that writes records."""

from meshctl.host.base import Files, text
from meshctl.host.managed import HEADER
from meshctl.services.systemd import agent, resident
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology.domain import transfer_listener

SERVER, PUBLISHER = "meshctl-nsd.service", "meshctl-names.service"
CONFIG = "/etc/meshctl-nsd.conf"
PRESET = "/etc/systemd/system-preset/10-meshctl-names.preset"
"""The file that keeps the package from enabling its own service, which would take port 53 on all addresses."""

REFRESH = 15
"""The number of seconds between two transfers of the zone."""

_DIRECTORY = "/run/meshctl-nsd"


def preset() -> Files:
    return {PRESET: text(f"# {HEADER}\ndisable nsd.service\n")}


def server_files(topology: Topology, node: Node) -> Files:
    """Return the files of NSD. If the topology has only the host's DNS name, NSD listens on its management NIC."""
    addresses = [node.management_address or node.management_device]
    if topology.floating:
        addresses.append(topology.floating.address)
    templates = environment(__package__)
    config = templates.get_template("nsd.conf.j2").render(
        addresses=addresses,
        directory=_DIRECTORY,
        domain=topology.incus.domain,
        primary=transfer_listener(topology, node),
        refresh=REFRESH,
    )
    unit = templates.get_template("server.service.j2").render(config=CONFIG, directory=_DIRECTORY)
    return {CONFIG: text(config), resident.unit_file(SERVER): text(unit)}


def publisher_files(topology: Topology, node: Node) -> Files:
    command = agent.command(topology, "publish-names", node.name, topology.incus.domain)
    template = environment(__package__).get_template("publisher.service.j2")
    unit = template.render(command=command, watchdog=resident.watchdog_settings(topology))
    return {resident.unit_file(PUBLISHER): text(unit)}
