"""Parse Ceph's output about pools, CRUSH rules and OSDs."""

import json
from dataclasses import dataclass, field

from meshctl.services.ceph import ALLOW_SNAPS
from meshctl.services.parsing import parser

MARK = "meshctl"
"""The key in a pool's application metadata which shows that meshctl created the pool from the topology."""

PAIRED = "two_per_host"
"""The failure domain of meshctl's CRUSH rule that keeps two copies on each host. It ends the rule's name."""

FIRST_HOST = "first_host"
"""The failure domain of meshctl's CRUSH rule for a cluster that began with one host. It ends the rule's name.

The rule equals that for `failure_domain: osd`. Its name shows that the owner did not choose it, so that meshctl can
replace it as soon as each copy can have a host of its own.
"""

_ERASURE = 3
"""The type of erasure-coded pools (pg_pool_t::TYPE_ERASURE)."""


@dataclass(frozen=True, slots=True)
class Pool:
    """A pool in `ceph osd dump`."""

    size: int
    min_size: int
    applications: frozenset[str]
    rule: int = 0
    quota: int = 0
    bulk: bool = False
    marked: bool = field(default=False, compare=False)
    id: int = field(default=0, compare=False)
    erasure: bool = field(default=False, compare=False)
    """Whether the pool is erasure-coded instead of replicated."""
    options: tuple[str, ...] = field(default=(), compare=False)
    """The names of additional pool options, such as `compression_mode`."""
    paired: bool = field(default=False, compare=False)
    """Whether the pool uses meshctl's CRUSH rule that keeps two copies on each host."""
    by_disk: bool = field(default=False, compare=False)
    """Whether the pool uses meshctl's CRUSH rule for a cluster that began with one host."""

    def __str__(self) -> str:
        return f"{self.size} copies, min_size {self.min_size}, for {', '.join(sorted(self.applications))}"


@dataclass(frozen=True, slots=True)
class Placement:
    """The effect of a CRUSH rule: the device class that it selects ("" for any) and its failure domain."""

    device_class: str
    domain: str

    def __str__(self) -> str:
        disks = f"disks of class {self.device_class}" if self.device_class else "all disks"
        if self.domain == PAIRED:
            return f"{disks}, two copies on each host"
        return disks if self.domain == "host" else f"{disks}, each copy on a different {self.bucket_type}"

    @property
    def bucket_type(self) -> str:
        """The type of the CRUSH buckets of which each holds one copy."""
        return "osd" if self.domain == FIRST_HOST else self.domain

    @property
    def rule(self) -> str:
        """The name of the CRUSH rule that meshctl creates for this placement."""
        return f"{self.device_class or 'any'}_{self.domain}"


@dataclass(frozen=True, slots=True)
class Rule:
    """A CRUSH rule.

    `placement` is set only for a simple rule, which selects either all disks or the disks of one device class.
    """

    id: int
    placement: Placement | None


@dataclass(frozen=True, slots=True)
class Device:
    """An OSD in `ceph osd tree`."""

    id: int
    device_class: str
    affinity: float
    """The primary affinity, which determines how often this OSD serves reads of data that other OSDs also hold."""


@dataclass(frozen=True, slots=True)
class Filesystem:
    """A file system in `ceph fs dump`, with the IDs of its pools."""

    metadata: int
    data: tuple[int, ...]
    snapshots: bool


@dataclass(frozen=True, slots=True)
class PoolState:
    """The cluster's current pools, CRUSH rules and OSDs.

    The OSDs are included only if the topology has settings that affect them.
    """

    pools: dict[str, Pool]
    rules: dict[str, Rule] = field(default_factory=dict)
    devices: list[Device] = field(default_factory=list)


@parser
def pools(osd_dump: str) -> dict[str, Pool]:
    """Return every pool by name, from `ceph osd dump`. Raise ValueError if the output is invalid."""
    return {
        pool["pool_name"]: Pool(
            pool["size"],
            pool["min_size"],
            frozenset(pool["application_metadata"]),
            pool["crush_rule"],
            pool["quota_max_bytes"],
            "bulk" in pool["flags_names"].split(","),
            any(MARK in keys for keys in pool["application_metadata"].values()),
            pool["pool"],
            pool["type"] == _ERASURE,
            tuple(pool.get("options", ())),
        )
        for pool in json.loads(osd_dump)["pools"]
    }


@parser
def min_sizes(note: str) -> dict[str, int]:
    """Parse the original `min_size` of each pool, which `meshctl recover` saved before lowering it.

    `note` is the response to MIN_SIZE_NOTE. The values are restored once all placement groups are clean.
    """
    return {str(name): int(wanted) for name, wanted in json.loads(note).items()}


@parser
def rules(rule_dump: str) -> dict[str, Rule]:
    """Return every CRUSH rule by name, from `ceph osd crush rule dump`."""
    return {
        rule["rule_name"]: Rule(rule["rule_id"], _placement(rule["rule_name"], rule["steps"]))
        for rule in json.loads(rule_dump)
    }


def _placement(name: str, steps: list[dict[str, str]]) -> Placement | None:
    match steps:
        case [{"op": "take", "item_name": root}, {"op": chosen, "type": domain}, {"op": "emit"}]:
            top, _, device_class = root.partition("~")
            if top == "default" and chosen in {"chooseleaf_firstn", "choose_firstn"}:
                first_host = Placement(device_class, FIRST_HOST)
                return first_host if name == first_host.rule else Placement(device_class, domain)
        case [{"op": "take", "item_name": root}, {"type": "host"}, {"type": "osd"}, {"op": "emit"}]:
            paired = Placement(root.partition("~")[2], PAIRED)
            return paired if name == paired.rule else None
    return None


@parser
def devices(osd_tree: str) -> list[Device]:
    """Return every OSD in CRUSH, from `ceph osd tree`."""
    return [
        Device(node["id"], node.get("device_class", ""), node["primary_affinity"])
        for node in json.loads(osd_tree)["nodes"]
        if node["id"] >= 0
    ]


@parser
def filesystems(fs_dump: str) -> dict[str, Filesystem]:
    """Return every file system by name, from `ceph fs dump`."""
    maps = [one["mdsmap"] for one in json.loads(fs_dump)["filesystems"]]
    return {
        one["fs_name"]: Filesystem(one["metadata_pool"], tuple(one["data_pools"]), bool(one["flags"] & ALLOW_SNAPS))
        for one in maps
    }


@parser
def stored(df: str) -> dict[str, int]:
    """Return the bytes stored in each pool before replication, from `ceph df`."""
    return {pool["name"]: pool["stats"]["stored"] for pool in json.loads(df)["pools"]}


@parser
def caps(auth: str) -> dict[str, str]:
    """Return an entity's capabilities by daemon type, from `ceph auth get`."""
    return dict(json.loads(auth)[0]["caps"])
