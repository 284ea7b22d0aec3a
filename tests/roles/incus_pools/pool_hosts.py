"""Fake hosts for additional storage pools."""

import json
from functools import partial

import pytest

from meshctl.roles.incus_pools.role import IncusPoolsRole
from meshctl.services import ceph
from meshctl.topology import load
from tests.fakes import incus as incusworld
from tests.roles import golden
from tests.roles.incus.running_cluster import apply_role, verify_role

POOLS = """
ceph: {pools: {ssd: {}}, filesystems: {shared: {}}}
incus:
  storage:
    ssd: {ceph: ssd, config: {volume.size: 20GiB}}
    scratch: {driver: btrfs, source: /dev/sdc, nodes: {node2: /dev/sdd}}
    fast: {driver: dir, source: /srv/fast}
    shared: {cephfs: shared}
"""
CAPS = {"mon": "profile rbd", "osd": "profile rbd pool=incus", "mgr": "profile rbd pool=incus"}


@pytest.fixture
def topology(tmp_path):
    file = tmp_path / "pools.yaml"
    file.write_text((golden.TOPOLOGIES / "triangle.yaml").read_text() + POOLS)
    return load(file)


@pytest.fixture
def incus(topology):
    return incusworld.world(topology).found("node1", "node2", "node3")


@pytest.fixture
def hosts(topology, incus):
    hosts = incusworld.hosts(topology, incus)
    answer = json.dumps([{"status": 0, "error": "", "output": json.dumps([{"caps": CAPS}])}])
    hosts["node1"].on("rbd --id incus ls *", "[]").on(f"{ceph.ASK} *auth get*", answer).on(f"{ceph.ASK} *auth caps*")
    for host in hosts.values():
        host.on("mkdir -p *")
    return hosts


apply = partial(apply_role, IncusPoolsRole)
verify = partial(verify_role, IncusPoolsRole)
