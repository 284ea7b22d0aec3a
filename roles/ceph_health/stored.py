"""Count the data in one replica, also while some replicas are missing or out of date.

Ceph's figure `stored` divides the bytes of all replicas by the number of those that are current. It therefore grows by
half while one of three hosts is down, and until that host has caught up.
"""

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import median_high

from meshctl.services.parsing import parser


@dataclass(frozen=True, slots=True)
class Share:
    """The placement groups that an OSD holds, and the bytes that their data has allocated."""

    osd: int
    groups: int
    allocated: int


def complete_allocation(shares: Sequence[Share], hosts: Mapping[int, str], replicas_of_groups: int) -> int:
    """Estimate the bytes that the pools will allocate when all replicas are complete, or return 0 if no OSD has any.

    The median host stands for all, so one that is empty or behind does not count. A single host has its median OSD.
    """
    is_single_host = len(set(hosts.values())) == 1
    groups, allocated = Counter[object](), Counter[object]()
    for share in shares:
        domain = share.osd if is_single_host else hosts.get(share.osd)
        groups[domain] += share.groups
        allocated[domain] += share.allocated
    per_group = [allocated[domain] / count for domain, count in groups.items() if count]
    return round(median_high(per_group) * replicas_of_groups) if per_group else 0


def one_replica(
    space: Mapping[str, tuple[int, int]], sizes: Mapping[str, int], scale: float = 1
) -> dict[str, tuple[int, int]]:
    """Divide each pool's stored bytes by its size. `scale` makes up for the replicas that Ceph has not counted."""
    return {name: (round(raw * scale / sizes[name]), free) for name, (raw, free) in space.items() if name in sizes}


@parser
def shares_of_up_osds(osd_df: str) -> list[Share]:
    """Parse `ceph osd df`. An OSD that is down has no figures."""
    osds = [osd for osd in json.loads(osd_df)["nodes"] if osd["status"] == "up"]
    return [Share(int(osd["id"]), int(osd["pgs"]), 1024 * int(osd["kb_used_data"])) for osd in osds]


@parser
def replicas_of_groups(osd_dump: str) -> int:
    """Return the number of replicas that all placement groups together should have."""
    return sum(int(pool["pg_num"]) * int(pool["size"]) for pool in json.loads(osd_dump)["pools"])


@parser
def allocated_by_pools(df_detail: str) -> int:
    """Return the bytes that all replicas have allocated. They include the last report of an OSD that is down."""
    return sum(int(pool["stats"]["data_bytes_used"]) for pool in json.loads(df_detail)["pools"])
