"""Upgrade OVN and Open vSwitch.

The order follows https://docs.ovn.org/en/latest/intro/install/ovn-upgrades.html: every ovn-controller, then the
database servers, then the schemas and northd.

meshctl converts the schemas itself. ovn-ctl converts them only on a server that is started without a remote cluster
address, but meshctl configures such an address on every server.
"""

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import STOP_TIMEOUT, any_other_host
from meshctl.contract.upgrade import Daemons, Upgrade, release
from meshctl.host.base import Host
from meshctl.services.systemd.units import start_units, units
from meshctl.services.together import together
from meshctl.topology import Node

from . import schemas
from .central import START_TIMEOUT, status
from .databases import CONTROLLER, NORTHD, Database, databases
from .maintenance import stop_server

PACKAGES = ("ovn-central", "ovn-host", "openvswitch-switch")

_TRIED = {((23, 3), (25, 3))}
"""The (old, new) OVN releases between which meshctl allows an upgrade although the OVN project does not support it.

tests/lab/upgrades/test_release_upgrade.py tests this upgrade, from Debian 12 to Debian 13.
"""

_LTS_MONTH = 3
"""Long-term releases come in March of even years; 22.03 was the first."""


def unsupported(old: str, new: str) -> str:
    """Return why a rolling upgrade between two OVN versions is unsupported, or "" if it is supported.

    Any release can be upgraded to the next long-term support (LTS) release. An LTS release can also be upgraded to any
    newer release that precedes the next LTS release.
    """
    before, after = release(old)[:2], release(new)[:2]
    following = _next_long_term(before)
    if (before, after) in _TRIED or after in {before, following} or (_long_term(before) and before < after < following):
        return ""
    upto = "up to " if _long_term(before) else "to "
    next_lts = f"{following[0]}.{following[1]:02}"
    return (
        f"OVN supports a rolling upgrade from {old} only {upto}{next_lts}; upgrade to that release first, "
        "or use OVN's fail-safe upgrade procedure"
    )


def _long_term(version: tuple[int, ...]) -> bool:
    return version[0] % 2 == 0 and version[1] == _LTS_MONTH


def _next_long_term(version: tuple[int, ...]) -> tuple[int, int]:
    year, month = version[:2]
    if year % 2:
        return (year + 1, _LTS_MONTH)
    return (year, _LTS_MONTH) if month < _LTS_MONTH else (year + 2, _LTS_MONTH)


async def restart_controller(node: Node, host: Host, cluster: Cluster) -> None:
    """Restart ovn-controller while keeping its chassis, tunnels and flows, so that traffic is not interrupted."""
    del node, cluster
    argv = ["ovn-appctl", "-T", "10", "-t", "ovn-controller", "exit", "--restart"]
    await host.run(argv, reason="ovn-controller must keep its flows while it restarts")

    async def running() -> str:
        unit = (await units(host, CONTROLLER))[CONTROLLER]
        return f"the unit is {unit.state}" if unit.runs or unit.state == "deactivating" else ""

    await host.until("ovn-controller to exit", running, timeout=STOP_TIMEOUT)
    await start_units(host, CONTROLLER, reason="a new version is installed", timeout=STOP_TIMEOUT)


async def restart_servers(node: Node, host: Host, cluster: Cluster) -> None:
    """Restart each database server and wait for it to rejoin its cluster."""
    for database in databases(cluster.topology):
        await stop_server(database, host, any_other_host(node, cluster))
        await start_units(host, database.unit, reason="a new version is installed", timeout=STOP_TIMEOUT)
        await host.until(f"{database.schema}", lambda db=database: _why_not_member(host, db), timeout=START_TIMEOUT)  # type: ignore[misc]


async def _why_not_member(host: Host, database: Database) -> str:
    seen = await status(host, database)
    return "" if seen and seen.member else "the server has not rejoined its cluster yet"


async def restart_northd(node: Node, host: Host, cluster: Cluster) -> None:
    """Convert the schemas, without which the new northd cannot write, and restart northd."""
    del node
    await schemas.convert(host, cluster.topology)
    await start_units(host, NORTHD, reason="a new version is installed", restart=True, timeout=STOP_TIMEOUT)


async def defer_northd(node: Node, last: bool, cluster: Cluster) -> None:  # noqa: FBT001  (contract of Upgrade)
    """Keep northd masked on upgraded hosts until the last host is drained, then convert the schemas and start it."""
    if not (last or node.voter):
        return
    if not last:
        await schemas.mask_northd(cluster.host(node))
        return
    others = [cluster.host(other) for other in cluster.topology.voters if other.name != node.name]
    if others:
        await schemas.convert(others[0], cluster.topology)
    await together(*(schemas.unmask_northd(host) for host in others))


async def finalize(cluster: Cluster) -> None:
    """Convert both databases to the schemas that came with the packages, and start each northd that waited for that."""
    await schemas.convert(cluster.leader, cluster.topology)
    await together(*(schemas.unmask_northd(cluster.host(node)) for node in cluster.topology.voters))


UPGRADE = Upgrade(
    packages=PACKAGES,
    daemons=(
        Daemons(
            "ovn-controller",
            (CONTROLLER,),
            ("ovn-host",),
            "restarts and keeps its chassis, tunnels and flows",
            restart_controller,
        ),
        # The servers do not wait for the host's drain, because no old server may see the conversion (see schemas.py).
        Daemons(
            "OVN's databases",
            ("ovn-ovsdb-server-*.service",),
            ("ovn-central", "openvswitch-switch"),
            "leadership moves to another server before each restart",
            restart_servers,
        ),
        Daemons(
            "ovn-northd",
            (NORTHD,),
            ("ovn-central",),
            "restarts after the databases have been converted to the new schemas",
            restart_northd,
        ),
        Daemons(
            "Open vSwitch",
            ("ovsdb-server.service", "ovs-vswitchd.service"),
            ("openvswitch-switch",),
            "restarts on a drained host",
        ),
    ),
    unsupported=unsupported,
    beside=defer_northd,
    finalize=finalize,
)
