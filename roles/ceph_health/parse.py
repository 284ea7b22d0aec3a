"""Parse Ceph's output about its health."""

import json
from collections.abc import Mapping
from dataclasses import dataclass

from meshctl.host.wait import Remaining
from meshctl.services.parsing import parser

from .checks import NON_BLOCKING

CLEAN = "active+clean"


@dataclass(frozen=True, slots=True)
class Status:
    """The health, the health checks and the number of placement groups per state, from `ceph status`.

    Checks that an operator has muted are left out.
    """

    health: str
    checks: Mapping[str, str]
    pgs: Mapping[str, int]
    pg_count: int
    errors: frozenset[str] = frozenset()
    """The checks with the severity HEALTH_ERR."""

    @property
    def standing(self) -> Mapping[str, str]:
        """The health checks that report a current problem, with their summaries."""
        current = {name: summary for name, summary in self.checks.items() if name not in NON_BLOCKING}
        return current if self.checks or self.health == "HEALTH_OK" else {self.health: "for an unknown reason"}

    @property
    def unclean(self) -> str:
        """A summary of the placement groups that are not active+clean, or "". Scrubbing counts as clean."""
        clean = sum(count for state, count in self.pgs.items() if state.startswith(CLEAN))
        states = [f"{count} {state}" for state, count in sorted(self.pgs.items()) if not state.startswith(CLEAN)]
        if not states and clean < self.pg_count:
            states = [f"{self.pg_count - clean} not reported"]
        if not (states or self.pg_count):
            return "there are no placement groups"
        return Remaining(", ".join(states), self.pg_count - clean)

    @property
    def new(self) -> bool:
        """Whether any placement groups are still being created."""
        return any(state.startswith(("unknown", "creating")) for state in self.pgs)


@parser
def status(output: str) -> Status:
    """Parse the output of `ceph status`. Raise ValueError if it is invalid."""
    data = json.loads(output)
    return Status(
        health=data["health"]["status"],
        checks={
            name: check["summary"]["message"]
            for name, check in data["health"]["checks"].items()
            if not check.get("muted") and check.get("severity") != "HEALTH_OK"
        },
        pgs={state["state_name"]: state["count"] for state in data["pgmap"]["pgs_by_state"]},
        pg_count=data["pgmap"]["num_pgs"],
        errors=frozenset(name for name, one in data["health"]["checks"].items() if one.get("severity") == "HEALTH_ERR"),
    )


@parser
def present(config_dump: str) -> frozenset[tuple[str, str]]:
    """Return the section and name of every setting in `ceph config dump` that has no host or class mask."""
    return frozenset((line["section"], line["name"]) for line in json.loads(config_dump) if not line["mask"])


@parser
def founding(note: str) -> list[tuple[str, str]]:
    """Parse the stored list of temporary Ceph settings into (section, name) pairs.

    The `ceph_mon` role stores this list when it creates the cluster.
    """
    return [(who, name) for who, name in json.loads(note)]


@parser
def ghosts(osd_dump: str) -> list[int]:
    """Return the OSDs in `ceph osd dump` that were registered but never came up."""
    return [osd["osd"] for osd in json.loads(osd_dump)["osds"] if "new" in osd["state"] and not osd["up"]]


@parser
def reported_pools(output: str) -> int:
    """Return the number of pools in `ceph status`. A pool created in the last two seconds may be missing."""
    return int(json.loads(output)["pgmap"]["num_pools"])


@parser
def pool_count(osd_dump: str) -> int:
    """Return the number of pools in `ceph osd dump`."""
    return len(json.loads(osd_dump)["pools"])


@parser
def min_sizes(note: str) -> dict[str, int]:
    """Parse the original `min_size` of each pool, which `meshctl recover` saved before lowering it.

    `note` is the response to MIN_SIZE_NOTE. The values are restored once all placement groups are clean.
    """
    return {str(name): int(wanted) for name, wanted in json.loads(note).items()}
