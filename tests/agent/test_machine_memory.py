"""The guard protects virtual machines from the kernel's choice of the largest process."""

import pytest

from meshctl.agent.guard.memory import protect_machines
from tests.fakes.system import SimulatedSystem

QEMU = "/usr/bin/qemu-system-x86_64\0-S"


def write(root, path, content):
    (root / path).parent.mkdir(parents=True, exist_ok=True)
    (root / path).write_text(content)


def score_after_check(root, command=QEMU, score="0", guard_score="-900"):
    """Run the guard on a host whose machine `db` has the process ID 42, and return the score of that process."""
    write(root, "proc/self/oom_score_adj", guard_score)
    write(root, "run/incus/db/qemu.pid", "42\n")
    write(root, "proc/42/cmdline", command)
    write(root, "proc/42/oom_score_adj", score)
    protect_machines(SimulatedSystem(root))
    return (root / "proc/42/oom_score_adj").read_text()


@pytest.mark.parametrize(
    ("command", "before", "after"),
    [
        pytest.param(QEMU, "0", "-500", id="reset by Incus 7"),
        pytest.param(QEMU, "300", "300", id="raised by the owner"),
        pytest.param(QEMU, "-1000", "-1000", id="lowered by the owner"),
        pytest.param("postgres", "0", "0", id="the ID belongs to another process"),
    ],
)
def test_only_a_machine_without_a_priority_is_changed(tmp_path, command, before, after):
    assert score_after_check(tmp_path, command, before) == after


def test_machines_that_start_or_have_stopped_do_not_hide_another(tmp_path):
    for name, pid in (("a-stopped", "41"), ("b-starting", ""), ("z-stopped", "43")):
        write(tmp_path, f"run/incus/{name}/qemu.pid", pid)
    assert score_after_check(tmp_path) == "-500"


def test_a_host_that_may_not_lower_a_score_does_not_try(tmp_path):
    assert score_after_check(tmp_path, guard_score="0") == "0"
