"""Make Ceph's data available again from the copies on the only surviving host.

Two things block clients after the monitor has been recovered. First, the monitor still lists the failed OSDs as up, so
clients wait for those OSDs. Second, a pool with a `min_size` of 2 serves no data from a single copy.

This module marks the failed OSDs down and lowers `min_size` to 1. It saves the original `min_size` in Ceph's config-key
store under MIN_SIZE_KEY (see `meshctl/services/ceph/__init__.py`). The `ceph_health` role restores that value once all
placement groups are clean.
"""

import errno
import json
from collections.abc import Mapping, Sequence

from meshctl.contract.cluster import Cluster
from meshctl.contract.recovery import QuorumState, QuorumStatus, Recovery
from meshctl.errors import CommandError, CommandTimeout
from meshctl.host.base import Host
from meshctl.services.ceph import MIN_SIZE_KEY, MIN_SIZE_NOTE, Command, ask, osd_outage, read_lease, tell
from meshctl.services.parsing import parser
from meshctl.topology import Node

from . import starting

SERVING = 300.0
"""The timeout in seconds for the placement groups on the surviving host to become active."""

_DUMP: Command = {"prefix": "osd dump"}
_GROUPS: Command = {"prefix": "pg dump", "dumpcontents": ["pgs_brief"], "to": "mgr"}


async def quorum_status(node: Node, host: Host, cluster: Cluster) -> QuorumStatus:
    """Report whether failed OSDs are still listed as up, or pools require more copies than are left."""
    try:
        ghosts, strict = await _read_blockers(node, host, cluster)
    except (CommandError, CommandTimeout):
        return QuorumStatus(QuorumState.LOST, "no monitor reports which OSDs are up")
    if ghosts:
        return QuorumStatus(QuorumState.LOST, f"{', '.join(f'osd.{osd}' for osd in ghosts)} listed as up")
    if strict:
        return QuorumStatus(QuorumState.LOST, f"these pools serve no data from a single copy: {', '.join(strict)}")
    return QuorumStatus(QuorumState.STANDALONE, "every pool serves data from a single copy")


async def recover(node: Node, host: Host, cluster: Cluster) -> None:
    """Start the surviving host's OSDs, mark all other OSDs down, and lower the pools' `min_size` to 1."""
    await starting.resume(host, await osd_outage.osds_of(node, host, cluster))
    await read_lease.configure(host, short=False)
    ghosts, strict = await _read_blockers(node, host, cluster)
    if ghosts:
        down: Command = {"prefix": "osd down", "ids": [str(osd) for osd in ghosts]}
        await tell(host, [down], reason="the hosts of these OSDs were lost, and no OSD is left to report them down")
    if strict:
        note = await _save_min_sizes(host, strict)
        lower: list[Command] = [
            {"prefix": "osd pool set", "pool": pool, "var": "min_size", "val": "1"} for pool in strict
        ]
        await tell(host, note, lower, reason="lowering min_size to 1, because only one copy of the data is left")
    if cluster.topology.osd_count:
        await _wait_until_serving(host, await osd_outage.osds_of(node, host, cluster))


async def _read_blockers(node: Node, host: Host, cluster: Cluster) -> tuple[list[int], dict[str, int]]:
    """Return the failed OSDs that are still listed as up, and each pool's `min_size` if it is above 1."""
    (dump,) = await ask(host, _DUMP)
    own = set(await osd_outage.osds_of(node, host, cluster))
    strict = {name: wanted for name, wanted in dump.read(min_sizes).items() if wanted > 1}
    return sorted(dump.read(osd_outage.up_osds) - own), strict


async def _save_min_sizes(host: Host, strict: Mapping[str, int]) -> list[Command]:
    """Return the command that saves each pool's `min_size` before it is lowered.

    If an interrupted run has already saved a pool's value, that value is kept, because it is the original.
    """
    (answer,) = await ask(host, MIN_SIZE_NOTE, ok=(0, -errno.ENOENT))
    noted = answer.read(min_sizes_noted) if answer.status == 0 else {}
    return [{"prefix": "config-key set", "key": MIN_SIZE_KEY, "val": json.dumps({**strict, **noted})}]


async def _wait_until_serving(host: Host, own: Sequence[int]) -> None:
    """Wait until all placement groups serve data.

    In Ceph 18.2.7, a placement group with a single copy stays `laggy` if its OSD stalled for longer than the read lease
    (16 s, renewed every 8 s). Reads and writes then hang until a new peering interval begins. Marking the OSD down
    starts a new interval, and the OSD comes back up immediately. This is done only once, because an OSD that is marked
    down repeatedly shuts itself down.
    """
    freed = False

    async def pending() -> str:
        nonlocal freed
        (groups,) = await ask(host, _GROUPS)
        known = groups.read(osd_outage.acting).values()
        states = {fault for state, _ in known for fault in _faults(state)}
        if "laggy" in states and not freed:
            down: Command = {"prefix": "osd down", "ids": [str(osd) for osd in own]}
            await tell(host, [down], reason="placement groups have been laggy since their OSD stalled")
            freed = True
        if states:
            return f"placement groups are {', '.join(sorted(states))}"
        return "" if known else "the manager has not reported any placement groups yet"

    await host.until("placement groups to serve data", pending, timeout=SERVING)


def _faults(state: str) -> frozenset[str]:
    """Return the parts of a placement group's state that prevent it from serving data."""
    parts = frozenset(state.split("+"))
    return parts & {"laggy", "wait"} if "active" in parts else frozenset({state})


@parser
def min_sizes(osd_dump: str) -> dict[str, int]:
    """Return the `min_size` of each pool that keeps more than one copy, from `ceph osd dump`."""
    pools = json.loads(osd_dump)["pools"]
    return {str(pool["pool_name"]): int(pool["min_size"]) for pool in pools if pool["size"] > 1}


@parser
def min_sizes_noted(note: str) -> dict[str, int]:
    """Parse the original `min_size` of each pool, as saved by `recover`."""
    return {str(name): int(wanted) for name, wanted in json.loads(note).items()}


RECOVERY = Recovery(uses=frozenset({"ceph_mgr"}), quorum_status=quorum_status, recover=recover)
