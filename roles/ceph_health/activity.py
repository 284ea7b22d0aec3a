"""Read Ceph's usable space and the times of the last backups. One query serves both, because each starts a client."""

import asyncio
import json
from collections.abc import Collection, Iterator, Mapping
from datetime import UTC, datetime

from meshctl.agent import backup_state
from meshctl.contract.activity import Activity, LastBackup, Usage, answers
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.ceph import OSD_DUMP, Command, ask, ask_monitor
from meshctl.services.parsing import parser
from meshctl.topology import Node, Topology
from meshctl.topology.cephpools import pools

from .state import CephState, read_state
from .status import has_quorum
from .stored import allocated_by_pools, complete_allocation, one_replica, replicas_of_groups, shares_of_up_osds

_SPACE: Command = {"prefix": "df", "detail": "detail"}
_OSD_SPACE: Command = {"prefix": "osd df"}


async def read_storage(cluster: Cluster) -> list[Usage | LastBackup]:
    """Ask a host whose monitor is in a quorum. Raises HostError if there is none."""
    topology = cluster.topology
    host = next(filter(None, await answers(cluster, _host_in_quorum)), None)
    if host is None:
        raise HostError(cluster.leader.name, "no reachable monitor has a quorum")
    (space, osd_map, backups), state = await asyncio.gather(
        ask(host, _SPACE, OSD_DUMP, backup_state.DUMP), read_state(host, topology.nodes)
    )
    pool, sizes, scale = topology.ceph.pool, osd_map.read(pool_sizes), 1.0
    if _lacks_replicas(state) and (counted := space.read(allocated_by_pools)):
        (osd_df,) = await ask(host, _OSD_SPACE)
        complete = complete_allocation(
            osd_df.read(shares_of_up_osds), state.osds.hosts, osd_map.read(replicas_of_groups)
        )
        scale = complete / counted if complete else 1
    stored = one_replica(space.read(pool_space), sizes, scale)
    usable = usable_space(stored, pool, sizes.get(pool), _pools_on_other_disks(topology))
    return [*usable, *_space_of_hosts(state), *backups.read(last_backups)]


def _lacks_replicas(state: CephState) -> bool:
    is_down = state.osds.hosts.keys() - state.osds.up
    return bool(is_down) or any("degraded" in group.state for group in state.groups or ())


async def _host_in_quorum(node: Node, host: Host) -> Host | None:
    answer = await ask_monitor(host, node.name)
    return host if answer.status == 0 and answer.read(has_quorum) else None


def _pools_on_other_disks(topology: Topology) -> set[str]:
    default, *others = pools(topology)
    device_class = default.stated.device_class
    return {pool.name for pool in others if device_class and pool.stated.device_class not in {None, device_class}}


def usable_space(
    space: Mapping[str, tuple[int, int]], pool: str, replicas: int | None, others: Collection[str]
) -> list[Usage]:
    """Return the data in all pools except `others`, and the space that `pool` has left. Both count one replica.

    Ceph's own `max_avail` is not used, because it rises by half while one of three hosts is down.
    """
    stored = sum(used for name, (used, _) in space.items() if name not in others)
    size = stored + space[pool][1] // replicas if pool in space and replicas else 0
    return [Usage("cluster", "", "storage", stored, size)] if size else []


@parser
def pool_space(df_detail: str) -> dict[str, tuple[int, int]]:
    """Return the bytes that each pool stores and the bytes that are free for it. Both count all replicas."""
    return {
        str(pool["name"]): (int(pool["stats"]["stored_raw"]), int(pool["stats"]["avail_raw"]))
        for pool in json.loads(df_detail)["pools"]
    }


@parser
def pool_sizes(osd_dump: str) -> dict[str, int]:
    """Return the number of replicas of each pool."""
    return {str(pool["pool_name"]): int(pool["size"]) for pool in json.loads(osd_dump)["pools"]}


def _space_of_hosts(state: CephState) -> Iterator[Usage]:
    for host in sorted(set(state.osds.hosts.values())):
        own = [space for osd, space in state.space.items() if state.osds.hosts.get(osd) == host]
        if size := sum(size for _, size in own):
            yield Usage("host", host, "storage", sum(used for used, _ in own), size)


@parser
def last_backups(dump: str) -> list[LastBackup]:
    """Parse the states of all repositories, and return the newest backup of each instance and volume."""
    saved = (entry for state in backup_state.states(json.loads(dump)).values() for entry in state.saved.items())
    newest = dict(sorted(saved, key=lambda entry: entry[1]))
    return [LastBackup(name, datetime.fromtimestamp(time, UTC)) for name, time in newest.items()]


ACTIVITY = Activity(subject="the storage and the backups", look=read_storage)
