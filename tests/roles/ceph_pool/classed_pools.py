"""A fake Ceph with several device classes."""

from pathlib import Path
from typing import Any

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.roles.ceph_pool.role import CephPoolRole
from meshctl.topology import Topology, loads
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost
from tests.roles import golden

TRIANGLE = (golden.TOPOLOGIES / "triangle.yaml").read_text()
TWO = "disks: [{path: /dev/sdb, device_class: ssd}, {path: /dev/sdc, device_class: hdd}]"
POOLS = """
ceph:
  pool: ssd
  pools:
    ssd: {class: ssd, quota: 500GiB}
    hdd: {class: hdd, min_size: 1}
  classes: {hdd: {primary_affinity: 0.25}}
"""


def mesh(ceph: str = POOLS) -> Topology:
    return loads(TRIANGLE.replace("disks: [/dev/sdb]", TWO) + ceph, Path("t.yaml"))


@pytest.fixture
def host() -> CephHost:
    """Six OSDs: even numbers are hard disks."""
    host = CephHost(name="node1")
    for osd in range(6):
        host.world.add_osd(osd)
        host.world.hosts[osd] = f"node{osd // 2 + 1}"
        host.world.classes[osd] = "ssd" if osd % 2 else "hdd"
    host.world.caps["client.incus"] = {"mon": "profile rbd", "osd": "profile rbd pool=ssd", "mds": "allow r"}
    host.on("cat -- /sys/class/net/*", "10000\n10000\n")
    return host


async def bootstrap(topology: Topology, host: CephHost, **more: Any) -> Cluster:
    cluster, role = cluster_of(topology, [host], **more), CephPoolRole(topology)
    await role.apply(topology.nodes[0], host, cluster)
    assert await role.verify(cluster) == []
    return cluster
