"""Run `meshctl/agent/drained.py` on a host for as long as maintenance has stopped its daemons.

The unit is transient. It ends by itself once all daemons run and no run holds the lock.
"""

from meshctl.agent.drained import REASON
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.systemd import agent, resident
from meshctl.services.systemd.removal import present
from meshctl.services.systemd.units import units
from meshctl.topology import Node

UNIT = "meshctl-drained.service"

_DAEMONS = (
    *(f"ceph-{kind}@*.service" for kind in ("mon", "osd", "mgr", "mds")),
    *("ovn-ovsdb-server-*.service", "ovn-controller.service"),
    *("incus.socket", "incus-user.socket", "incus.service", "incus-startup.service"),
)
"""The units to start again. Without the votes in OVN and Incus, the instances of a lost host could not be healed."""


async def start(node: Node, host: Host, cluster: Cluster) -> None:
    """Start the watch for the daemons that run now. The watch of an earlier run is kept, because it knows more."""
    if await present(host, REASON):
        await stop(host)
    running = [unit.name for unit in (await units(host, UNIT, *_DAEMONS, files=False)).values() if unit.runs]
    peers = ",".join(str(other.loopback) for other in cluster.topology.nodes if other.name != node.name)
    if running and peers and UNIT not in running:
        await host.put(agent.files())
        program = agent.command(cluster.topology, "watch-drained", node.name, peers, *running)
        settings = ("Restart=on-failure", "RestartSec=3", *resident.watchdog_settings(cluster.topology).split())
        restart = (f"--property={one}" for one in settings)
        await host.safeguard(["systemd-run", "--quiet", "--collect", f"--unit={UNIT}", *restart, *program])


async def stop(host: Host) -> None:
    """Stop the watch, and delete its record. The pattern lets `systemctl` succeed if the unit has already ended."""
    await host.safeguard(["systemctl", "stop", f"{UNIT}*"])
    await host.safeguard(["rm", "-f", REASON])


async def require_drained(host: Host, cluster: Cluster) -> None:
    """Raise HostError if the watch has started the host's daemons again."""
    if reason := (await host.query(["cat", REASON], ok=(0, 1))).stdout.strip():
        source = cluster.topology.source
        raise HostError(
            host.name,
            f"Ceph needs this host, so its daemons run again: {reason}",
            advice=f"Leave the host on, and fix what `meshctl doctor {source}` reports. Then run the same command "
            f"again, or `meshctl restore {source} {host.name}`.",
        )
