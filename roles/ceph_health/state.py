"""Query the state of the Ceph cluster through one monitor, for `status` and `doctor`."""

import asyncio
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from meshctl.agent.failover.lease_fallback import READ_REPORT
from meshctl.agent.observer.bypass import READ_CLAIMS, claims_in
from meshctl.contract.condition import Finding, answer_or_error
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.ceph import CONFIG_DUMP, MGR_STAT, OSD_DUMP, OSD_TREE, STATUS, Command, ask
from meshctl.services.ceph.fencing import blocklist
from meshctl.services.ceph.osdmap import addresses, buckets, homes, strays
from meshctl.services.parsing import parser
from meshctl.topology import Node

from . import parse
from .slow_disk import slow_disk_findings

FLAGS = frozenset(
    {
        *("noout", "noin", "noup", "nodown", "norebalance", "nobackfill", "norecover"),
        *("noscrub", "nodeep-scrub", "nosnaptrim", "notieragent", "pauserd", "pausewr", "pauserec"),
    }
)
"""The flags that Ceph's health check OSDMAP_FLAGS reports, as they are named in the OSD map."""

_PLACEMENT: Command = {"prefix": "pg dump", "dumpcontents": ["pgs_brief"], "to": "mgr"}
_USAGE: Command = {"prefix": "osd df", "to": "mgr"}


@dataclass(frozen=True, slots=True)
class Osds:
    """The state of all OSDs, from `ceph osd dump` and `ceph osd tree`."""

    hosts: Mapping[int, str]
    up: frozenset[int]
    inside: frozenset[int]
    min_sizes: Mapping[int, int]
    """The `min_size` of each pool, by pool ID."""
    flags: tuple[tuple[str, str], ...] = ()
    """Pairs of a flag and its target, which is "the cluster", a host or an OSD."""
    uuids: Mapping[int, str] = field(default_factory=dict)
    group_count: int = 0
    strays: Mapping[int, str] = field(default_factory=dict)
    """The OSDs that CRUSH lists under the wrong host, each with the name of that host."""


@dataclass(frozen=True, slots=True)
class Group:
    """A placement group, as listed by `ceph pg dump pgs_brief`."""

    id: str
    state: str
    acting: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Growth:
    """The bytes by which a file system of an instance has grown."""

    instance: str
    path: str
    size: int


@dataclass(frozen=True, slots=True)
class CephState:
    """The state of the Ceph cluster, as reported through one monitor."""

    host: str
    status: parse.Status
    used: int
    total: int
    osds: Osds
    utilization: Mapping[int, float] = field(default_factory=dict)
    """The used space of each OSD, in percent."""
    groups: tuple[Group, ...] | None = None
    """All placement groups, or None if no manager responds."""
    manager: str = ""
    blocklist: frozenset[str] = frozenset()
    slow_disks: tuple[Finding, ...] = ()
    bypassed: frozenset[str] = frozenset()
    """The names of the OSDs whose flag `noup` an observer has set, and reports itself."""
    space: Mapping[int, tuple[int, int]] = field(default_factory=dict)
    """The used bytes and the size of each OSD."""
    growth: tuple[Growth, ...] = ()
    """The file systems that grow fastest. They are read only if Ceph lacks space."""


async def read_state(host: Host, nodes: Sequence[Node]) -> CephState:
    """Query the monitors and the manager for the state of the cluster.

    The manager is queried separately, so that a failed manager does not delay the monitors' responses.
    """
    monitors, managers = await asyncio.gather(
        ask(host, STATUS, OSD_DUMP, OSD_TREE, MGR_STAT, CONFIG_DUMP, READ_REPORT, READ_CLAIMS),
        answer_or_error(ask(host, _PLACEMENT, _USAGE)),
    )
    status, dump, tree, manager, config, keys, claims = monitors
    used, total = status.read(capacity)
    crush = tree.read(buckets)
    where = homes(nodes, dump.read(addresses), crush)
    map_ = replace(dump.read(osds), hosts=where, strays=await strays(host, where, crush))
    seen = CephState(host.name, status.read(parse.status), used, total, map_, manager=manager.read(active_manager))
    seen = replace(seen, blocklist=dump.read(blocklist), slow_disks=slow_disk_findings(config, keys))
    seen = replace(seen, bypassed=claims.read(_claimed_osds))
    if isinstance(managers, HostError):
        return seen
    placed, usage = managers
    return replace(seen, utilization=usage.read(utilization), space=usage.read(osd_space), groups=placed.read(groups))


@parser
def _claimed_osds(config_key_dump: str) -> frozenset[str]:
    return frozenset(f"osd.{osd}" for osd in claims_in(json.loads(config_key_dump)))


@parser
def capacity(status: str) -> tuple[int, int]:
    """Return the used and total bytes from `ceph status`."""
    pgmap = json.loads(status)["pgmap"]
    return pgmap.get("bytes_used", 0), pgmap.get("bytes_total", 0)


@parser
def active_manager(mgr_stat: str) -> str:
    """Return the name of the active manager from `ceph mgr stat`, or "" if no manager is available."""
    stat = json.loads(mgr_stat)
    return str(stat["active_name"]) if stat["available"] else ""


@parser
def osds(osd_dump: str) -> Osds:
    """Parse the state of the OSDs from `ceph osd dump`, which does not include their hosts."""
    dump = json.loads(osd_dump)
    set_on = [(flag, "the cluster") for flag in dump["flags_set"]]
    for name, flags in dump.get("crush_node_flags", {}).items():
        set_on += [(flag, str(name)) for flag in flags]
    for osd in dump["osds"]:
        set_on += [(flag, f"osd.{osd['osd']}") for flag in osd["state"]]
    return Osds(
        {},
        frozenset(osd["osd"] for osd in dump["osds"] if osd["up"]),
        frozenset(osd["osd"] for osd in dump["osds"] if osd["in"]),
        {pool["pool"]: pool["min_size"] for pool in dump["pools"]},
        tuple((flag, where) for flag, where in set_on if flag in FLAGS),
        {osd["osd"]: osd["uuid"] for osd in dump["osds"]},
        sum(pool["pg_num"] for pool in dump["pools"]),
    )


@parser
def groups(pg_dump: str) -> tuple[Group, ...]:
    """Parse the placement groups from `ceph pg dump pgs_brief`."""
    return tuple(Group(one["pgid"], one["state"], tuple(one["acting"])) for one in json.loads(pg_dump)["pg_stats"])


@parser
def utilization(osd_df: str) -> dict[int, float]:
    """Return the used space of each OSD in percent, from `ceph osd df`."""
    return {osd["id"]: osd["utilization"] for osd in json.loads(osd_df)["nodes"]}


@parser
def osd_space(osd_df: str) -> dict[int, tuple[int, int]]:
    """Return the used bytes and the size of each OSD, from `ceph osd df`."""
    return {osd["id"]: (1024 * int(osd["kb_used"]), 1024 * int(osd["kb"])) for osd in json.loads(osd_df)["nodes"]}
