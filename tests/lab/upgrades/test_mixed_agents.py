"""One host has today's agent, and two have that of 0.5.0. The fast failover still works."""

import json
import os

import pytest

from meshctl.agent.failover.beacons import HEARD
from tests.lab import stalls
from tests.lab.conftest import running_lab
from tests.lab.guests import wait_for
from tests.lab.steps import NODES, others, without_power
from tests.lab.upgrades.earlier_releases import bootstrap_with

pytestmark = [pytest.mark.lab, pytest.mark.long]

RELEASE = "7e5f186d"
UNIT = "meshctl-ceph-failover"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    for lab in running_lab(f"mixed{os.getpid()}"):
        bootstrap_with(RELEASE, lab, tmp_path_factory.mktemp("released"))
        lab.ok("bootstrap", lab.topology, "--yes", "--only", "agent", "ceph_failover", "--node", "node1")
        new, old, other = (lab.ssh(node, f"systemctl cat {UNIT} | grep -o '[0-9a-f]*.pyz'") for node in NODES)
        assert new != old == other
        yield lab


def heard(lab, node):
    return sorted(lab.there(node, f"cat {HEARD}").stdout.split())


def test_each_version_hears_the_other(lab):
    for node in NODES:
        lab.ssh(node, f"systemctl restart {UNIT}")  # The service forgets whom it has heard.
    for node in NODES:
        wait_for(f"the beacons on {node}", lambda node=node: heard(lab, node) == others(node), 60)


def test_the_two_versions_mark_a_lost_host_together(lab):
    survivors = others("node3")
    stalls.create_image(lab)
    with stalls.writing(lab, survivors), without_power(lab, "node3"):

        def markings():
            return "".join(lab.there(node, f"journalctl -u {UNIT} -o cat | grep marked").stdout for node in survivors)

        assert "of node3 down: node1, node2 have no route to it" in wait_for("the marking", markings, 60)
        print(
            f"the longest write took {stalls.stall_so_far(lab, survivors):.1f} s at a load of {os.getloadavg()[0]:.0f}"
        )


def test_doctor_names_the_host_whose_agent_differs(lab):
    notes = json.loads(lab.call("--output=json", "doctor", lab.topology).stdout)["notes"]
    assert [note["host"] for note in notes if note["issue"] == "agent-differs"] == ["node1"]
