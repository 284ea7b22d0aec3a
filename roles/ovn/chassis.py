"""Configure a host as an OVN chassis, with its id, tunnel address and southbound database connection."""

from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services import slow_hosts
from meshctl.services.incus import pending_restart
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.units import start_units
from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Node, Topology

from . import parse
from .central import OvnState
from .databases import CONTROLLER, FORWARDER, databases

SWITCH = "openvswitch-switch.service"

_INCUS_CONNECTED = "ss -Htnp dport 6642 | grep incusd"
_SHOW = (
    *("--format=json", "--columns=external_ids", "list", "Open_vSwitch", "."),
    *("--", "--columns=private_key,certificate,ca_cert", "list", "SSL"),
)


def external_ids(topology: Topology, node: Node) -> dict[str, str]:
    """Return the Open vSwitch `external_ids` that configure ovn-controller."""
    southbound = databases(topology)[1]
    return {
        "system-id": node.name,
        "hostname": node.name,
        "ovn-remote": southbound.clients(topology),
        "ovn-encap-type": topology.ovn.encapsulation,
        "ovn-encap-ip": str(node.loopback),
        "ovn-ofctrl-wait-before-clear": str(slow_hosts.timers(topology).ovn_flows),
    }


async def converge(
    host: Host, topology: Topology, node: Node, switch: parse.OpenVSwitch | None, seen: OvnState
) -> None:
    """Configure the chassis and start ovn-controller.

    All settings change in one transaction, so that the chassis never registers under a wrong name.
    """
    if not (switch and seen.forwarder):
        switch = await _start(host)
    if "ovn-remote" not in switch.external_ids and await _incus_has_used_ovn(host):
        await pending_restart.request(host, "Incus still refers to a database that Open vSwitch has lost")
    wanted = external_ids(topology, node)
    differing = [key for key, value in wanted.items() if switch.external_ids.get(key) != value]
    renewed = switch.ssl != (KEY, CERTIFICATE, CA)
    if differing or renewed:
        tls = ["--", "set-ssl", KEY, CERTIFICATE, CA] if renewed else []
        values = [f'external_ids:{key}="{value}"' for key, value in wanted.items()]
        reason = f"the chassis settings differ: {', '.join([*differing, *(['TLS files'] if renewed else [])])}"
        argv = ["ovs-vsctl", f"--timeout={host.patience(10)}", *tls, "--", "set", "Open_vSwitch", ".", *values]
        await host.run(argv, reason=reason)
    if not seen.controller:
        await start_units(host, CONTROLLER, reason="ovn-controller is not running", restart=True)


async def _incus_has_used_ovn(host: Host) -> bool:
    return bool((await host.query(["sh", "-c", _INCUS_CONNECTED], ok=None)).stdout)


async def read_switch(host: Host) -> parse.OpenVSwitch | None:
    """Return the settings of Open vSwitch, or None if it is not running."""
    argv = ["ovs-vsctl", f"--timeout={host.reply_timeout(5)}", *_SHOW]
    result = await host.query(argv, ok=None)
    if result.ok:
        return parse_output(host.name, argv, parse.open_vswitch, result.stdout)
    if "database connection failed" in result.stderr:
        return None
    raise CommandError(host.name, argv, result.status, result.stderr)


async def _start(host: Host) -> parse.OpenVSwitch:
    """Start Open vSwitch and return its settings.

    This is needed if Open vSwitch was stopped, was installed without being started, or started only partly because of a
    timeout at boot.
    """
    await start_units(host, SWITCH, FORWARDER, reason="Open vSwitch is not running")
    found: list[parse.OpenVSwitch] = []

    async def probe() -> str:
        seen = await read_switch(host)
        found.extend([seen] if seen else [])
        return "" if seen else "the Open vSwitch database does not answer"

    await host.until("Open vSwitch", probe, timeout=30)
    return found[-1]
