"""Manage the systemd unit and the key of a host's object gateway."""

import asyncio

from meshctl.host.base import Files, Host, text
from meshctl.services.ceph import start
from meshctl.services.ceph.daemon_keys import ensure_key
from meshctl.services.ceph.gateway_hosts import gateway_unit
from meshctl.services.systemd.units import reload_if_stale, start_units, units
from meshctl.services.templates import environment
from meshctl.services.tls import GATEWAY_COPY, HTTPS_CERTIFICATE, HTTPS_KEY
from meshctl.topology import Node
from meshctl.topology.storage import GatewaySection

_CAPS = {"mon": "allow rw", "mgr": "allow rw", "osd": "allow rwx tag rgw *=*"}

# Check that the running gateway is up to date. $1 is its unit, $2 a required option, and $3 its copy of the files in
# the remaining arguments.
_CURRENT = """
pid=$(systemctl show -P MainPID -- "$1")
grep -qzFx -e "$2" "/proc/$pid/cmdline" || exit 1
[ $# = 2 ] || { copy=$3; shift 3; cat -- "$@" | cmp -s - "$copy"; }
"""


def entity(node: Node) -> str:
    """Return the Ceph user name of the node's gateway."""
    return f"client.rgw.{node.name}"


def key_directory(node: Node) -> str:
    """Return the directory that holds the gateway's key. The gateway stores no other data on the host."""
    return f"/var/lib/ceph/radosgw/ceph-rgw.{node.name}"


def drop_in(node: Node) -> str:
    """Return the path of the systemd drop-in that sets the gateway's port."""
    return f"/etc/systemd/system/{gateway_unit(node)}.d/50-meshctl.conf"


def files(gateway: GatewaySection, node: Node) -> Files:
    """Return the systemd drop-in with the gateway's startup options."""
    template = environment(__package__).get_template("gateway.conf.j2")
    read = [] if gateway.tls is False else [HTTPS_CERTIFICATE, HTTPS_KEY]
    content = template.render(option=_option(gateway), read=read, pem=GATEWAY_COPY)
    return {drop_in(node): text(content)}


def _option(gateway: GatewaySection) -> str:
    listens = (
        f"port={gateway.port}" if gateway.tls is False else f"ssl_port={gateway.port} ssl_certificate={GATEWAY_COPY}"
    )
    return f"--rgw-frontends=beast {listens}"


async def run_gateway(gateway: GatewaySection, node: Node, host: Host) -> None:
    """Start the gateway of a section from `gateway_in_effect`, or restart it if its port or certificate changed."""
    await host.put(files(gateway, node))
    unit, copied = gateway_unit(node), [GATEWAY_COPY, HTTPS_CERTIFICATE, HTTPS_KEY] if gateway.tls else []
    seen, current, _ = await asyncio.gather(
        units(host, unit, "ceph-radosgw.target", "ceph.target"),
        host.query(["sh", "-c", _CURRENT, "sh", unit, _option(gateway), *copied], ok=None),
        ensure_key(host, entity(node), key_directory(node), _CAPS),
    )
    if seen[unit].stale:
        await reload_if_stale(host, unit, reason="the gateway's unit file changed")
    if seen[unit].active and not current.ok:
        await start_units(host, unit, reason="the gateway's port or certificate changed", restart=True)
    await start(host, seen, unit)
