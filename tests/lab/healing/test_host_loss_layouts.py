"""The drill passes, and each lost host is marked down, without three direct cables too."""

import json

import pytest

from meshctl.topology import load
from tests.lab.in_lan import example, write
from tests.lab.steps import NODES, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]


@pytest.fixture(params=["witness", "one-port", "switched"])
def lab(request, tmp_path):
    topology = write(tmp_path / "my.yaml", example(request.param, virtual_machines=False))
    yield from running_cluster("drill", topology=topology)


def test_each_host_with_disks_is_marked_and_healed(lab):
    losses = json.loads(lab.ok("certify", lab.topology, "--host-loss", "--yes", "-o", "json", timeout=2400))
    print(losses["host_losses"])
    servers = [node.name for node in load(lab.topology).nodes if node.disks]
    assert [one["node"] for one in losses["host_losses"] if one["restart"]] == servers
    assert not any(one["lost"] or one["failed"] for one in losses["host_losses"])
    marked = lab.ssh("node1", "ceph config-key ls")
    assert [name for name in NODES if f'"meshctl/failover/{name}"' in marked] == servers
