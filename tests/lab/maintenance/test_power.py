"""`power all on` starts a cluster after `shutdown`, through Redfish servers that control the lab's hosts."""

import json
import os
from contextlib import ExitStack
from threading import Timer

import pytest
import yaml

from meshctl.cli.main import run
from meshctl.lab.hosts.machines import supervisor
from tests.fakes.bmc import PASSWORD, Bmc, serving
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import instances, launch_containers, wait_for
from tests.lab.maintenance.writers import NODES, create_writer

pytestmark = [pytest.mark.lab, pytest.mark.long]


FIRMWARE_SECONDS = 30


class LabBmc(Bmc):
    """As on a real server, the power is on long before the system boots."""

    booting = None

    @property
    def state(self):
        return "On" if self.booting or supervisor(self.lab.name, self.node) else "Off"

    @state.setter
    def state(self, wanted):
        assert wanted == "On"
        self.booting = Timer(FIRMWARE_SECONDS, self.lab.ok, ("lab", "power-on", self.lab.topology, self.node))
        self.booting.start()


@pytest.fixture
def lab(tmp_path):
    (tmp_path / "password").touch(0o600)
    (tmp_path / "password").write_text(PASSWORD)
    document = yaml.safe_load((ROOT / TRIANGLE).read_text()) | {"incus": {"virtual_machines": False}}
    with ExitStack() as stack:
        bmcs = {node: stack.enter_context(serving(tmp_path / f"{node}.pem", LabBmc)) for node in NODES}
        for node, bmc in bmcs.items():
            login = {"user": "admin", "secret": "password"}
            document["nodes"][node]["bmc"] = {"url": bmc.url, "fingerprint": bmc.fingerprint, **login}
        (tmp_path / "my.yaml").write_text(yaml.safe_dump(document))
        for lab in running_lab(f"bmc{os.getpid()}", topology=str(tmp_path / "my.yaml")):
            for node, bmc in bmcs.items():
                bmc.lab, bmc.node = lab, node
            yield lab
            for timer in filter(None, (bmc.booting for bmc in bmcs.values())):
                timer.join()


def test_the_cluster_and_its_instances_return(lab, capsys):
    def power(action):
        assert run(["-o", "json", "power", lab.topology, "all", action]) == 0
        return json.loads(capsys.readouterr().out)["power"]

    assert lab.bootstrap()["ok"]
    launch_containers(lab, other="--target node2")
    create_writer(lab, "writer", "node1")
    before = instances(lab)

    lab.ok("shutdown", lab.topology, "--yes")
    wait_for("the hosts to be off", lambda: power("status") == dict.fromkeys(NODES, "off"), 300)
    assert power("on") == dict.fromkeys(NODES, "on")

    lab.ok("verify", lab.topology, "--wait", "600", timeout=900)
    wait_for("the same instances", lambda: instances(lab) == before, 120)
    assert lab.ssh("node1", "incus file pull -q writer/root/log -").split() == ["boot", "clean", "boot"]
