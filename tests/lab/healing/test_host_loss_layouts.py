"""The drill passes, and each lost host is marked down, without three direct cables too."""

import json
import os
from pathlib import Path

import pytest
import yaml

from tests.lab.conftest import ROOT, running_lab

pytestmark = [pytest.mark.lab, pytest.mark.long]


@pytest.fixture(params=["witness", "one-port", "switched"])
def lab(request, tmp_path):
    topology = tmp_path / "my.yaml"
    example = yaml.safe_load((ROOT / f"topologies/{request.param}.yaml").read_text())
    example.setdefault("incus", {})["virtual_machines"] = False
    topology.write_text(yaml.safe_dump(example, sort_keys=False))
    yield from running_lab(f"drill{os.getpid()}", topology=str(topology))


def test_each_host_with_disks_is_marked_and_healed(lab):
    lab.bootstrap()
    losses = json.loads(lab.ok("certify", lab.topology, "--host-loss", "--yes", "-o", "json", timeout=2400))
    print(losses["host_losses"])
    servers = ["node1", "node2", *["node3"] * ("witness: true" not in Path(lab.topology).read_text())]
    assert [one["node"] for one in losses["host_losses"] if one["restart"]] == servers
    assert not any(one["lost"] or one["failed"] for one in losses["host_losses"])
    marked = lab.ssh("node1", "ceph config-key ls")
    assert [name for name in ("node1", "node2", "node3") if f'"meshctl/failover/{name}"' in marked] == servers
