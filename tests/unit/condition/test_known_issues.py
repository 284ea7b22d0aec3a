"""Whoever adds a known issue makes it on a real cluster, too. The lab's long tests run seldom; this one always."""

from pathlib import Path

from meshctl.condition.gather import known_issues

LAB = Path(__file__).parents[2] / "lab"
WITHOUT_CLUSTER = "test_examination_alerts.py"
ON_FAKES_ALONE = {
    "failing-disk",  # the lab's disks have no SMART
    "hot-disk",  # the lab's disks have no SMART
    "worn-disk",  # the lab's disks have no SMART
    "mixed-cpu-vendors",  # the lab's hosts share one CPU
    "weak-cpu",  # the lab's hosts share one CPU
    "untested-incus",  # Debian has only the tested versions
    "system-disk-full",  # the lab's hosts share the machine's file system
    "nic-hangs",  # the lab has no Intel NIC
    "blocked-ceph-client",  # the lab's containers do not use the kernel's clients
    "fenced-host",  # needs a host whose disks stay open although its agent has killed the instances
}


def test_every_known_issue_is_looked_for_in_the_lab():
    paths = (*LAB.rglob("*.py"), *LAB.glob("../life/*.py"), *LAB.glob("../faults/*.py"))
    tests = "".join(path.read_text() for path in paths if path.name != WITHOUT_CLUSTER)
    assert {name for name in known_issues() if f'"{name}"' not in tests} == ON_FAKES_ALONE
