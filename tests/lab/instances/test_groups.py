"""A project that is kept to a cluster group stays on its hosts: when an instance is made, and when a host is lost."""

import os

import pytest

from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.upgrades.renewed_hosts import replaced

pytestmark = [pytest.mark.lab, pytest.mark.long]

GROUPS = """
incus:
  groups: {gpu: [node3, node2]}
  projects: {ai: {pools: [remote], groups: [gpu]}}
"""
CREATE = "incus create -q --empty model --project ai </dev/null --target"
WHERE = "incus list --project ai -f csv -c L"


def test_instances_stay_in_the_group(tmp_path):
    file = tmp_path / "groups.yaml"
    file.write_text((ROOT / TRIANGLE).read_text() + GROUPS)
    for lab in running_lab(f"grp{os.getpid()}", topology=str(file)):
        assert lab.bootstrap()["ok"]
        assert "isn't allowed" in lab.there("node1", CREATE, "node1").stderr
        lab.ssh("node1", CREATE, "node3")
        replaced(lab)
        assert lab.ssh("node1", WHERE) == "node2\n"
        assert "node3" in lab.ssh("node1", "incus cluster group show gpu")
        assert lab.report("plan", lab.topology)["changes"] == []
