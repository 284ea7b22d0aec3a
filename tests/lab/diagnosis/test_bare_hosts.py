"""The advice works for faults of hosts before their first bootstrap, and then for packages that are removed.

The hosts are bare, because only that image has a repository from which a package can be installed.
"""

import os
import re
import shlex
import subprocess

import pytest

from meshctl.lab.names import paths
from tests.lab.advice import advised, doctor, follow, issue, refusal
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import running_lab
from tests.lab.guests import instances, launch_containers, runs, wait_for
from tests.lab.steps import boot_id

pytestmark = [pytest.mark.lab, pytest.mark.long]

APT = "DEBIAN_FRONTEND=noninteractive apt-get -y"
PREFLIGHT = ("bootstrap", "--yes", "--only=preflight")
OSDS = "ceph osd dump | grep -o '[0-9a-f-]\\{36\\}$' | sort"


@pytest.fixture(scope="module")
def lab():
    yield from running_lab(f"bare{os.getpid()}", "--image", "bare")


@pytest.mark.parametrize(
    ("cause", "pattern"),
    [
        ("hostname old; mkdir -p /var/lib/kubelet/pki", r"hostnamectl set-hostname \w+"),
        ("dpkg -r --force-depends iproute2; apt-get update", "apt-get install iproute2"),
    ],
)
def test_a_command_on_the_host(lab, cause, pattern):
    lab.ssh("node3", cause)
    lab.ssh("node3", advised(lab, PREFLIGHT, pattern), given="y\n")
    lab.ok(*PREFLIGHT, "--", lab.topology)


def test_a_cloned_disk(lab):
    machine = lab.ssh("node1", "cat /etc/machine-id")
    lab.ssh("node2", "mkdir -p /var/lib/dbus; cd /var/lib/dbus; rm -f machine-id")
    lab.ssh("node2", "tee /etc/machine-id /var/lib/dbus/machine-id", given=machine)  # Debian's installer has both.
    lab.ssh("node2", advised(lab, PREFLIGHT, r"rm [\w/ -]+ && systemd-machine-id-setup"))
    lab.ok(*PREFLIGHT, "--", lab.topology)


def test_a_state_directory_that_others_can_read(lab):
    state = paths(lab.name).state
    next((file.parent for file in state.rglob("known_hosts")), state).chmod(0o755)
    subprocess.run(["sh", "-ec", advised(lab, PREFLIGHT, r"chmod go= [\w/-]+")], check=True)
    lab.ok(*PREFLIGHT, "--", lab.topology)


def test_a_package_conflict(lab):
    control = "Package: router\nVersion: 1\nArchitecture: all\nMaintainer: me\nDescription: test\nConflicts: frr\n"
    lab.ssh("node1", "mkdir -p router/DEBIAN && cat >router/DEBIAN/control", given=control)
    lab.ssh("node1", "dpkg-deb --build router && dpkg -i router.deb && apt-get update")
    remove, explain = re.findall(r"apt-get .*?(?=\. |$)", refusal(lab)["advice"])
    assert "Remv router" in lab.ssh("node1", explain)
    lab.ssh("node1", remove, given="y\n")
    lab.ok("bootstrap", lab.topology, "--yes", "--only", "wiring", "system")
    assert lab.ssh("node1", "dpkg-query -W -f '${Status}' frr") == "install ok installed"


def test_a_reinstalled_host(lab):
    lab.ok("lab", "renew", lab.topology, "node3")
    subprocess.run(["sh", "-ec", advised(lab, PREFLIGHT, r"(for host in|mkdir -p) .*known_hosts")], check=True)
    lab.ok(*PREFLIGHT, "--", lab.topology)


def test_the_repaired_hosts_become_a_cluster(lab):
    lab.ok("bootstrap", lab.topology, "--yes", timeout=1500)


def test_a_removed_chrony_is_named_and_installed_again(lab):
    lab.ssh("node2", f"{APT} remove chrony </dev/null")

    def problem():
        return next((one for one in doctor(lab)["problems"] if one["what"] == "chronyd does not answer"), None)

    found = wait_for("the silent chronyd", problem, 120)
    assert (found["host"], found["seen"]) == ("node2", "the package chrony is not installed")
    planned = lab.call("plan", lab.topology)
    print(planned.stdout)
    assert planned.returncode == 2, planned.stdout + planned.stderr
    assert re.search(r"System on node2\n(  .*\n)*  install chrony\n", planned.stdout)
    assert "sh -s" not in planned.stdout
    follow(lab, "node2", found["advice"], "--yes")
    wait_until_healthy(lab, 120)


def test_an_osd_that_may_not_open_its_disk_is_quoted_and_repaired(lab):
    osd = lab.ssh("node2", "ls /var/lib/ceph/osd").strip().removeprefix("ceph-")
    unit = f"ceph-osd@{osd}.service"
    lab.ssh("node2", f"systemctl stop {unit} && systemctl reset-failed")
    lab.ssh("node2", f"chown root:disk /var/lib/ceph/osd/ceph-{osd}/block && systemctl start {unit}")
    wait_for("the unit's failure", lambda: lab.there("node2", f"systemctl is-failed {unit}").returncode == 0, 120)

    verified = lab.call("verify", lab.topology, "--wait", "30")
    assert verified.returncode == 4
    assert f"{unit} has failed" in verified.stdout, verified.stdout
    found = issue(lab, "stopped-osd")
    assert "Permission denied" in found["evidence"], found
    follow(lab, "node2", found["fix"].partition(" If it stops again")[0], "--yes")
    wait_until_healthy(lab, 120)


def test_a_host_whose_incus_was_purged_returns_in_one_step_with_all_guests(lab):
    launch_containers(lab, moves="-s remote --target node2", stays="-s remote --target node1")
    for name in ("moves", "stays"):
        lab.ssh("node1", f"incus exec -T {name} -- sh -c 'echo {name} >/root/kept && busybox sync' </dev/null")
    process, osds, boot = "incus info stays | grep ^PID", lab.ssh("node1", OSDS), boot_id(lab, "node2")
    untouched = lab.ssh("node1", process)

    lab.ssh("node2", f"{APT} purge incus incus-base </dev/null")
    assert runs(lab, "node2", "moves")
    found = issue(lab, "half-joined-incus-member")
    assert found["host"] == "node2"
    (command,) = found["fix"].split("`")[1::2]
    assert command == f"meshctl replace {lab.topology} node2"
    assert command in refusal(lab)["advice"]

    print(lab.ok(*shlex.split(command)[1:], "--yes", "node2", timeout=1200))
    wait_until_healthy(lab, 180)
    placed = instances(lab, "node2")
    assert {name: status for name, (_, status) in placed.items()} == {"moves": "RUNNING", "stays": "RUNNING"}
    assert placed["moves"][0] != "node2"
    assert not runs(lab, "node2", "moves")
    for name in placed:
        assert lab.ssh("node2", f"incus exec -T {name} -- busybox cat /root/kept </dev/null") == f"{name}\n"
    assert (lab.ssh("node1", process), lab.ssh("node1", OSDS), boot_id(lab, "node2")) == (untouched, osds, boot)
    launch_containers(lab, again="-s remote --target node2")
    assert instances(lab)["again"] == ("node2", "RUNNING")
