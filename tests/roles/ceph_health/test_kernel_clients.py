"""Clients in a host's kernel that Ceph has blocked."""

import subprocess

import pytest

from meshctl.roles.ceph_health import kernel_clients
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.stand_ins import install_stand_ins

TRIANGLE = golden.topology("triangle")
CLIENT = "10.50.1.3:0/3311478102"
MAPPED = f"rbd {CLIENT} custom_default_data\nrbd {CLIENT} container_web\n"


@pytest.mark.parametrize(
    ("listed", "blocklist", "evidence"),
    [
        (MAPPED, {"10.50.1.3:0/77"}, []),
        (MAPPED, {CLIENT}, ["the RBD client of container_web, custom_default_data is on Ceph's blocklist"]),
        ("cephfs /mnt/my files\n", set(), ["the CephFS client of /mnt/my files was evicted"]),
        (f"{MAPPED}cephfs /mnt\n", {CLIENT, "10.50.1.3:0/0"}, []),
    ],
    ids=["an earlier client", "a broken lock", "an eviction", "a host that healing has fenced"],
)
async def test_a_blocked_client_is_reported_on_its_host(listed, blocklist, evidence):
    cluster = cluster_of(TRIANGLE)
    cluster.hosts["node1"].on("sh -s *", status=255)
    cluster.hosts["node2"].on("sh -s *")
    cluster.hosts["node3"].on("sh -s *", listed)
    found = await kernel_clients.blocked_clients(cluster, frozenset(blocklist))
    assert [(one.host, one.evidence) for one in found] == [("node3", text) for text in evidence]
    assert all(one.issue == "blocked-ceph-client" for one in found)


def test_only_a_mount_that_refuses_access_counts_as_evicted(tmp_path):
    programs = {
        "findmnt": "printf '%s\\n' /works /evicted /hangs",
        "stat": 'case $1 in /evicted) echo "stat: $1: Permission denied" >&2; exit 1 ;; /hangs) exec sleep 60 ;; esac',
    }
    environment = install_stand_ins(tmp_path, programs)
    output = subprocess.check_output(["sh", "-s", "--", "2"], input=kernel_clients._SCRIPT, env=environment, timeout=30)
    assert kernel_clients.kernel_clients(output.decode()).evicted == ("/evicted",)
