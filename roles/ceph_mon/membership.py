"""Remove a permanently lost monitor from the monmap, so that it no longer counts towards the majority."""

import json

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import any_other_host
from meshctl.contract.membership import FAILURE_DETECTION, Membership, ask_if_reachable, despite_errors
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import Command, ask, tell
from meshctl.services.parsing import parser
from meshctl.topology import Node

_QUORUM: Command = {"prefix": "quorum_status"}


async def stale_members(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the node's monitor if it is left over from a machine that has been replaced.

    A leftover monitor is still in the monmap, but the node's current machine has no monitor store.
    """
    known, _ = await read_monitors(any_other_host(node, cluster))
    return [f"Ceph monitor {node.name}"] if node.name in known and not await _has_store(node, host) else []


async def remove_member(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove the node's monitor from the monmap, once the other monitors have a quorum without it."""
    if not await stale_members(node, host, cluster):
        return
    other = any_other_host(node, cluster)

    async def alive() -> str:
        _, quorum = await read_monitors(other)
        return "the monitor is still in the quorum" if node.name in quorum else ""

    try:
        await other.until(f"a quorum without {node.name}", despite_errors(alive), timeout=FAILURE_DETECTION)
    except WaitError:
        raise RefusedError(
            node.name,
            f"this node's monitor is running, but not on the machine at {node.management}",
            advice="Switch the old host off first. To remove a running host, use meshctl remove.",
        ) from None
    removed = despite_errors(lambda: remove_from_monmap(node, other, f"removing {node.name} from the cluster"))
    await other.until("the monitors' quorum", removed, timeout=FAILURE_DETECTION)


async def remove_from_monmap(node: Node, other: Host, reason: str) -> str:
    """Remove the node's monitor from the monmap, and report whether the removal is complete.

    Returns "" once the monitor is removed and all remaining monitors are in quorum. Until then, returns a description
    of the current quorum.

    Success is checked in the monmap, because `mon rm` starts an election and can time out even if it succeeded.
    """
    known, quorum = await read_monitors(other)
    if node.name in known:
        await tell(other, [{"prefix": "mon rm", "name": node.name}], reason=reason)
        known, quorum = await read_monitors(other)
    return "" if node.name not in known and quorum == known else f"in quorum: {', '.join(sorted(quorum))}"


async def read_monitors(host: Host) -> tuple[frozenset[str], frozenset[str]]:
    """Query the names of the monitors in the monmap and of those in the quorum."""
    (answer,) = await ask(host, _QUORUM)
    return answer.read(monitors)


async def _has_store(node: Node, host: Host) -> bool:
    found = await ask_if_reachable(host, ["test", "-s", f"/var/lib/ceph/mon/ceph-{node.name}/store.db/CURRENT"])
    return found is not None and found.ok


@parser
def monitors(quorum_status: str) -> tuple[frozenset[str], frozenset[str]]:
    """Return the monitors in the monmap and the monitors in the quorum, from `ceph quorum_status`."""
    status = json.loads(quorum_status)
    return frozenset(mon["name"] for mon in status["monmap"]["mons"]), frozenset(status["quorum_names"])


MEMBERSHIP = Membership(stale_members=stale_members, remove_member=remove_member)
