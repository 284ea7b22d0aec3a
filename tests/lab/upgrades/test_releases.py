"""Clusters on Debian 12 or with Incus 6.0 are maintained and upgraded. The tests print the time of each step."""

import shutil
import subprocess
import time

import pytest

from meshctl.lab.image.build import image_path
from meshctl.services.apt import PIN
from tests.lab.advice import follow, issue
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.fetched import fetch
from tests.lab.guests import Guest, until
from tests.lab.hosts.recovery import SUM, WRITE, recovered_again, settled
from tests.lab.maintenance.reboots import reboot
from tests.lab.newer import Newer
from tests.lab.steps import NODES, hardware, output_of, replace_host, running_cluster
from tests.lab.upgrades.next_release import everything_is_new, upgrade_release
from tests.life.checker import Checker
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]


@pytest.fixture
def debian12():
    yield from running_cluster("old", "--release", "bookworm")


@pytest.fixture
def incus6():
    yield from running_cluster("six", "--no-backports")


def test_debian_12_is_maintained(debian12):
    """The mixed cluster has hosts of both releases with Incus 6.0, so its reboot and its power loss cover both."""
    live(debian12, "Debian 12", again, replaced)
    live(debian12, "Debian 12 and 13", replaced_by_newer, again, any_northd_works, all_rebooted, without_power)
    live(debian12, "Debian 13", rest_replaced_by_newer, again, any_northd_works)


def test_the_only_newer_host_survives_the_others(debian12):
    live(debian12, "Debian 12 and 13", replaced_by_newer, recovered_on_newer, again, any_northd_works)


def test_a_virtual_machine_runs_through_the_upgrade_to_debian_13(debian12):
    guest = Guest.launch(debian12, "vm")
    before, report = guest.state(), upgrade_release(debian12)
    print(f"Debian 12: upgrade to Debian 13 {report['wall_s']:.0f} s")
    assert [one["action"] for one in report["instances"]] == ["live"]
    guest.assert_kept_running(before)
    guest.assert_clean_volume()
    everything_is_new(debian12)


def test_a_host_with_incus_6_catches_up_with_incus_7(incus6, tmp_path):
    again(incus6)
    with running_workload(incus6, tmp_path) as workload:
        for host in ("node1", "node2"):
            workload.launch(f"on-{host}", f"--target {host}")
        miss_upgrade_of_incus(workload)


def live(lab, hosts, *steps):
    """Take a cluster through these steps, and print how long each took."""
    for step in steps:
        began = time.monotonic()
        step(lab)
        print(f"{hosts}: {step.__name__} {time.monotonic() - began:.0f} s", flush=True)


def again(lab):
    assert lab.bootstrap()["changed"] == 0


def all_rebooted(lab):
    assert [done["host"] for done in reboot(lab)["rebooted"]] == list(NODES)


def without_power(lab):
    """All hosts come back by themselves, and need nothing from a run."""
    for change in ("power-off", "power-on"):
        for node in NODES:
            hardware(lab, change, node)
    wait_until_healthy(lab, 180)
    again(lab)


def replaced(lab):
    assert replace_host(lab, "node3")["ok"]


def replaced_by_newer(lab):
    """Replace a host with the release that an owner of Debian 12 would install today."""
    assert replace_host(lab, "node3", "--release", "trixie")["ok"]


def rest_replaced_by_newer(lab):
    for node in ("node2", "node1"):
        assert replace_host(lab, node, "--release", "trixie")["ok"]
    assert [lab.ssh(node, "systemctl is-active ovn-northd") for node in NODES] == ["active\n"] * 3


def recovered_on_newer(lab):
    """Both Debian 12 hosts are lost. The survivor's masked northd takes over, and new hosts join it."""
    assert lab.there("node3", "systemctl is-enabled ovn-northd").stdout == "masked\n"
    before = lab.ssh("node3", WRITE).split()[0]
    for node in ("node1", "node2"):
        hardware(lab, "power-off", node)
    settled(lab, "recover", lab.topology, "--no-backup")
    assert recovered_again(lab)["given_up"] == ["node1", "node2"]
    lab.ssh("node3", "ovn-nbctl --timeout=60 --wait=sb sync")
    assert lab.ssh("node3", SUM).split()[0] == before
    for node in ("node1", "node2"):
        hardware(lab, "renew", node, "--release", "trixie")
    assert lab.report("bootstrap", lab.topology, "--yes", "--accept-new-host-keys")["ok"]
    assert lab.ssh("node1", SUM).split()[0] == before


def any_northd_works(lab):
    """Each northd that could take over does so in turn, and passes a change on to the southbound database."""
    running = [node for node in NODES if not lab.there(node, "pgrep -x ovn-northd").returncode]
    assert len(running) >= 2
    for active in running:
        for node in running:
            lab.ssh(node, f"ovn-appctl -t ovn-northd {'resume' if node == active else 'pause'}")
        lab.ssh(active, "ovn-nbctl --no-leader-only --timeout=60 --wait=sb sync")
    for node in running:
        lab.ssh(node, "ovn-appctl -t ovn-northd resume")


def incus_from_backports(directory):
    (directory / "repository").mkdir()
    wanted = ("incus", "incus-base", "incus-client")
    for package in fetch(image_path("full") / "rootfs", directory / "apt", *wanted, backports=True):
        shutil.move(package, directory / "repository")
    index = subprocess.check_output(["apt-ftparchive", "packages", "."], cwd=directory / "repository")
    (directory / "repository/Packages").write_bytes(index)
    return Newer(directory / "repository", {})


def miss_upgrade_of_incus(workload):
    """The owner gets around meshctl's pin to upgrade Incus while node3 is off, and follows the advice of `doctor`."""
    lab = workload.lab
    Checker(workload).check_guests()
    incus_from_backports(workload.directory).offer(lab)
    hardware(lab, "power-off", "node3")
    for host in ("node1", "node2"):
        by_hand = "apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qqy dist-upgrade"
        lab.ssh(host, f"mv {PIN} /root/pin && systemd-run --unit=by-hand sh -c '{by_hand}'")
    restarted = "! systemctl -q is-active by-hand || journalctl -u incus -g 'Wait for other cluster'"
    for host in ("node1", "node2"):
        until(lab, host, restarted, 400)
        lab.ssh(host, f"mv /root/pin {PIN}")
    hardware(lab, "power-on", "node3")
    found = issue(lab, "outdated-incus")
    assert found["host"] == "node3"
    restore = lab.call("restore", lab.topology, "node3", "--yes", timeout=120)
    assert (restore.returncode, "meshctl upgrade" in output_of(restore)) == (6, True)
    follow(lab, "node3", found["fix"], "--yes")
    Checker(workload).check(may_restart=workload.guests)  # Debian's package stops the instances in the owner's upgrade.
