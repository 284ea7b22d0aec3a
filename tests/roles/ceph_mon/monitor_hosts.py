"""Fake hosts with a monitor."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.roles.ceph_mon.role import CephMonRole
from tests.fakes.ceph import CephHost

DATA = Path(__file__).parent / "data"
LEADER: dict[str, Any] = json.loads((DATA / "leader.json").read_text())


@dataclass
class MonHost(CephHost):
    """A host whose monitor is in quorum as soon as it was started."""

    def started(self, unit: str) -> None:
        if unit.startswith("ceph-mon@"):
            self.mon = LEADER
        super().started(unit)


async def bootstrap(cluster: Cluster) -> CephMonRole:
    mons = CephMonRole(cluster.topology)
    for node in reversed(cluster.topology.nodes):
        await mons.apply(node, cluster.host(node), cluster)
    return mons
