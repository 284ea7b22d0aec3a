"""One host has fewer CPU threads than the others. A reboot crashes no virtual machine, and its preview is true.

The hosts run Incus 6.0, because a machine that Incus 7.0.2 has started can migrate live between such hosts.
"""

import os

import pytest

from tests.lab.advice import doctor
from tests.lab.conftest import running_lab
from tests.life.checker import Checker
from tests.life.workload import MACHINE, running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]


def test_a_reboot_restarts_only_the_machine_that_it_announces(tmp_path):
    for lab in running_lab(f"cpus{os.getpid()}", "--no-backports", "--threads", "node3=1"):
        assert "and 1 (node3) CPU threads" in str(lab.bootstrap()["notes"])
        assert "mixed-cpu-threads" in {note["issue"] for note in doctor(lab, 60)["notes"]}
        with running_workload(lab, tmp_path) as workload:
            guests = [workload.launch(name, f"{MACHINE} --target {name[3:]}") for name in ("on-node2", "on-node3")]
            checker = Checker(workload)
            checker.check_guests()
            boots = [guest.boot for guest in guests]
            report = lab.report("reboot", lab.topology, "--nodes=node2,node3", "--yes")
            planned = {one["instance"]: one["action"] for one in report["instances"]}
            assert planned == {"on-node2": "live", "on-node3": "restart"}
            checker.check(may_restart=["on-node3"])
            assert guests[1].boot != boots[1]
            for host in ("node1", "node2", "node3"):
                assert "migration failed" not in lab.ssh(host, "journalctl -u meshctl-instances")
