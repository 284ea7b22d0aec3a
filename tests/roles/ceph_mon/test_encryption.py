"""Ceph encrypts by default on a switch, and the hosts of a running cluster are asked for a reboot."""

import pytest

from meshctl.host.base import text
from meshctl.roles.ceph_mon import encryption
from meshctl.roles.ceph_mon.settings import MODES, permanent_changes
from meshctl.services.systemd.reboot_request import REASONS
from tests.clusters import cluster_of
from tests.roles import golden


@pytest.mark.parametrize(("name", "encrypts"), [("one-port", True), ("witness", True), ("triangle", False)])
def test_the_layout_decides_whether_ceph_encrypts(name, encrypts):
    modes = {one["name"]: one["value"] for one in permanent_changes(golden.topology(name), {}) if one["name"] in MODES}
    assert modes == (dict.fromkeys(MODES, "secure") if encrypts else {})


async def test_only_a_change_of_the_modes_requests_reboots():
    topology = golden.topology("one-port")
    cluster = cluster_of(topology)
    await encryption.request_reboots(cluster, permanent_changes(topology, {("global", one): "secure" for one in MODES}))
    for host in cluster.hosts.values():
        assert not host.ran
        host.on("sh -c * sh ceph.encryption")
    await encryption.request_reboots(cluster, permanent_changes(topology, {}))
    assert [len(host.ran) for host in cluster.hosts.values()] == [1, 1, 1]


async def test_doctor_names_the_hosts_that_still_need_their_reboot():
    cluster = cluster_of(golden.topology("one-port"))
    assert await encryption.findings(cluster) == []
    cluster.hosts["node2"].files[REASONS] = text("libc6\nceph.encryption\n")
    cluster.hosts["node3"].files[REASONS] = text("libc6\n")
    (finding,) = await encryption.findings(cluster)
    assert finding.evidence.endswith("a reboot of node2")
    assert "--if-needed" in finding.fix
