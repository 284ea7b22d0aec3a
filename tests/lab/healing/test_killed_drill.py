"""meshctl is killed during the drill of `certify --host-loss`, on hosts that have only one port."""

import pytest

from meshctl.certify.writers import PROJECT
from tests.lab.advice import doctor
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.guests import runs, wait_for
from tests.lab.in_lan import example, write
from tests.lab.steps import others, process, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]


@pytest.fixture
def lab(tmp_path):
    topology = write(tmp_path / "my.yaml", example("one-port", virtual_machines=False))
    yield from running_cluster("drill", topology=topology)


def test_the_host_is_marked_and_healed_and_reconnects_itself(lab):
    def is_cut_off():
        return "meshctl-drill" in lab.ssh("node1", "nft list tables")

    with process(lab, "certify", lab.topology, "--host-loss", "--yes"):
        wait_for("the cut", is_cut_off, 200)
    wait_for("the rollback", lambda: not is_cut_off(), 240)
    assert any(runs(lab, node, f"{PROJECT}_on-node1") for node in others("node1"))
    assert '"meshctl/failover/node1"' in lab.ssh("node2", "ceph config-key ls")
    wait_until_healthy(lab, 300)
    lab.ok("restore", lab.topology, "node1", "--yes")
    lab.ssh("node1", f"echo yes | incus project delete --force {PROJECT}")
    assert doctor(lab, 60)["state"] == "healthy"
