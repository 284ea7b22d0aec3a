"""A monitor that was permanently lost is removed from the monmap, so that no majority needs it."""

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
    """The monitor, unless the machine in its place has a monitor's store."""
    known, _ = await _monitors(any_other_host(node, cluster))
    return [f"monitor {node.name} of Ceph"] if node.name in known and not await _has_store(node, host) else []


async def remove_member(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove it from the monmap, once the others have a quorum without it."""
    if not await stale_members(node, host, cluster):
        return
    other = any_other_host(node, cluster)

    async def alive() -> str:
        _, quorum = await _monitors(other)
        return "it is in the quorum" if node.name in quorum else ""

    try:
        await other.until(f"a quorum without {node.name}", despite_errors(alive), timeout=FAILURE_DETECTION)
    except WaitError:
        raise RefusedError(
            node.name,
            f"its monitor is running, but not on the machine at {node.management}",
            advice="Switch the old host off first. To remove a running host: meshctl remove.",
        ) from None
    await other.until("the monitors' quorum", despite_errors(lambda: _remove(node, other)), timeout=FAILURE_DETECTION)


async def _remove(node: Node, other: Host) -> str:
    """What is still missing. The monmap decides: `mon rm` starts an election, which may outlast its deadline."""
    known, quorum = await _monitors(other)
    if node.name in known:
        await tell(other, [{"prefix": "mon rm", "name": node.name}], reason=f"removing {node.name} from the cluster")
        known, quorum = await _monitors(other)
    return "" if node.name not in known and quorum == known else f"in quorum: {', '.join(sorted(quorum))}"


async def _monitors(host: Host) -> tuple[frozenset[str], frozenset[str]]:
    (told,) = await ask(host, _QUORUM)
    return told.read(monitors)


async def _has_store(node: Node, host: Host) -> bool:
    found = await ask_if_reachable(host, ["test", "-s", f"/var/lib/ceph/mon/ceph-{node.name}/store.db/CURRENT"])
    return found is not None and found.ok


@parser
def monitors(quorum_status: str) -> tuple[frozenset[str], frozenset[str]]:
    """Who is in the map, and who in the quorum, from `ceph quorum_status`."""
    told = json.loads(quorum_status)
    return frozenset(mon["name"] for mon in told["monmap"]["mons"]), frozenset(told["quorum_names"])


MEMBERSHIP = Membership(stale_members=stale_members, remove_member=remove_member)
