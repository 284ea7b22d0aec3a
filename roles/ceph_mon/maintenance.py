"""Stop and start a monitor for maintenance. The monitor leaves the quorum before it stops."""

from contextlib import suppress

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import RESTORE_TIMEOUT, STOP_TIMEOUT, Maintenance, any_other_host
from meshctl.errors import CommandError, ParseError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import ask, mon_socket, start
from meshctl.services.systemd.units import units
from meshctl.topology import Node

from . import parse

JOIN_TIMEOUT = 20.0
"""The time in seconds to wait for a started monitor to join the quorum by itself.

A monitor that left with `quorum exit` does not rejoin by itself, so meshctl tells it to rejoin after this time.
"""

ELECTION = 60.0


async def blockers(node: Node, cluster: Cluster) -> list[str]:
    """Return the reason if `ceph mon ok-to-stop` reports that stopping the node's monitor is unsafe."""
    if not node.voter:
        return []
    (answer,) = await ask(any_other_host(node, cluster), {"prefix": "mon ok-to-stop", "ids": [node.name]}, ok=None)
    return (
        []
        if answer.status == 0
        else [answer.error.strip() or "`ceph mon ok-to-stop` reports that stopping is not safe"]
    )


async def drain(node: Node, host: Host, cluster: Cluster) -> None:
    """Take the monitor out of the quorum, and stop it once the other monitors have elected a leader.

    An election finishes immediately if all monitors are still running. If the monitor were simply stopped, the others
    would wait for the election timeout, and no placement group could peer during that time.
    """
    service = _service(node)
    if not (await units(host, service))[service].runs:
        return
    if node.name in await _quorum(node, host):
        argv = ["ceph", "daemon", f"mon.{node.name}", "quorum", "exit"]
        await host.run(argv, reason="the other monitors must elect a leader before this monitor stops")
    other = next(other for other in cluster.topology.voters if other.name != node.name)

    async def election_pending() -> str:
        quorum = await _quorum(other, cluster.host(other))
        return "" if quorum and node.name not in quorum else f"the quorum is {', '.join(sorted(quorum)) or 'none'}"

    await host.until(f"a quorum without {node.name}", election_pending, timeout=ELECTION, every=0.1)
    await host.run(
        ["systemctl", "stop", service],
        reason="the other monitors have a quorum, so this monitor can stop",
        timeout=STOP_TIMEOUT,
    )


async def restore(node: Node, host: Host, cluster: Cluster, *, by_itself: float = JOIN_TIMEOUT) -> None:
    """Start the monitor and wait until it is in the quorum."""
    del cluster
    if not node.voter:
        return
    service = _service(node)
    await start(host, await units(host, service), service)

    async def outside() -> str:
        quorum = await _quorum(node, host)
        return "" if node.name in quorum else f"the quorum is {', '.join(sorted(quorum)) or 'none'}"

    with suppress(WaitError):
        await host.until("the quorum", outside, timeout=by_itself, every=0.2)
        return
    argv = ["ceph", "daemon", f"mon.{node.name}", "quorum", "enter"]
    await host.run(argv, reason="the monitor was taken out of the quorum and has not rejoined")
    await host.until("the quorum", outside, timeout=RESTORE_TIMEOUT, every=0.2)


def _service(node: Node) -> str:
    return f"ceph-mon@{node.name}.service"


async def _quorum(node: Node, host: Host) -> frozenset[str]:
    """Return the quorum members as this host's monitor sees them, or an empty set if it does not respond."""
    try:
        (answer,) = await ask(host, {"prefix": "mon_status", "to": mon_socket(node.name)})
        return answer.read(parse.mon_status).quorum
    except (CommandError, ParseError):
        return frozenset()


MAINTENANCE = Maintenance(blockers=blockers, drain=drain, restore=restore)
