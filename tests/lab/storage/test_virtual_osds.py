"""The OSD of node3 runs in a virtual machine, through maintenance, an upgrade, healing and replacements."""

import json
import os
import shutil

import pytest

from meshctl.lab.hosts.machines import leader
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.cloud_image import cloud_image
from tests.lab.conftest import running_lab
from tests.lab.guests import Guest, instances, launch_containers, runs, until, wait_for
from tests.lab.healing.outages import STATE
from tests.lab.hosts.recovery import SUM
from tests.lab.newer import Newer
from tests.lab.steps import TRIANGLE_TEXT, ceph, fingerprint, others, without_power

pytestmark = [pytest.mark.lab, pytest.mark.long]

ADDRESS, MACHINE = "10.50.1.13", "osd-10-50-1-13"
EMULATED = 3000
"""The seconds for a command that waits for the emulated machine."""


def with_a_machine(directory):
    before, _, after = TRIANGLE_TEXT.rpartition("[/dev/sdb]")
    file = directory / "t.yaml"
    file.write_text(f"{before}[{{path: /dev/sdb, vm: {ADDRESS}}}]{after}ospf: {{redistribute: [10.50.1.8/29]}}\n")
    return str(file)


def build(lab):
    """The hosts cannot download an image, so the first run ends with advice, which is followed."""
    first = lab.call("bootstrap", lab.topology, "--yes")
    assert first.returncode != 0
    assert "`incus image import FILE --alias meshctl-osd`" in " ".join((first.stdout + first.stderr).split())
    shutil.copyfile(cloud_image(), f"/proc/{leader(lab.name, 'node1')}/root/root/cloud.tar")
    lab.ssh("node1", "incus image import -q /root/cloud.tar --alias meshctl-osd && rm /root/cloud.tar")
    lab.ok("bootstrap", lab.topology, "--yes", timeout=EMULATED)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    for lab in running_lab(f"osd{os.getpid()}", topology=with_a_machine(tmp_path_factory.mktemp("osd"))):
        build(lab)
        yield lab


@pytest.fixture(scope="module")
def guest(lab):
    return Guest.launch(lab, "vm", "-c limits.memory=256MiB --target node3")


def osd(lab):
    (found,) = (one for one in ceph(lab, "osd dump")["osds"] if one["public_addr"].startswith(f"{ADDRESS}:"))
    return found


def assert_serves_again(lab, before):
    """It is the same OSD, it has restarted, and no flag is left."""
    now, dump = osd(lab), ceph(lab, "osd dump")
    assert (now["uuid"], now["up"], now["up_from"] > before["up_from"]) == (before["uuid"], 1, True)
    assert (len(dump["osds"]), dump["crush_node_flags"]) == (3, {})
    wait_until_healthy(lab, 120)


def test_a_second_bootstrap_changes_nothing(lab):
    assert lab.bootstrap()["changed"] == 0
    assert ceph(lab, f"osd find {osd(lab)['osd']}")["crush_location"]["host"] == "node3"


@pytest.fixture(scope="module")
def checksum(lab):
    lab.ssh("node1", "head -c 16M /dev/urandom | rbd --no-progress import --object-size 512K - incus/precious")
    return lab.ssh("node1", SUM)


def assert_replaced(lab, before, checksum):
    """A new OSD has taken the place of the old one. It is the primary OSD for a part of the image that is read."""
    assert (osd(lab)["uuid"] != before["uuid"], len(ceph(lab, "osd ls"))) == (True, 3)
    wait_until_healthy(lab, 120)
    assert ceph(lab, f"pg ls-by-primary {osd(lab)['osd']}")["pg_stats"]
    assert lab.ssh("node1", SUM) == checksum
    assert lab.bootstrap()["changed"] == 0


def test_a_lost_host_is_healed_and_starts_its_osd_when_it_returns(lab):
    before = osd(lab)
    launch_containers(lab, web="--target node3")
    with without_power(lab, "node3"):
        wait_for("the takeover", lambda: any(runs(lab, node, "web") for node in others("node3")), 200)
    wait_for("the OSD to be up", lambda: osd(lab)["up"], 900)
    until(lab, "node3", f"{STATE} | grep watching || ! sleep 5", 400)
    assert_serves_again(lab, before)


def test_the_disk_is_replaced(lab, checksum):
    before, command = osd(lab), ("disk", "replace", lab.topology, "node3:/dev/sdb", "--yes=node3:/dev/sdb")
    assert "put the new disk in its place" in " ".join(lab.ok(*command, "--working").split())
    assert MACHINE not in instances(lab)
    for arguments in (command, ("bootstrap", lab.topology, "--yes")):
        refused = lab.call(*arguments)
        assert (refused.returncode, "--wipe" in refused.stdout + refused.stderr) == (6, True), refused
    lab.ok(*command, "--wipe=node3:/dev/sdb", timeout=EMULATED)
    assert_replaced(lab, before, checksum)


def test_the_host_is_replaced(lab, checksum):
    before = osd(lab)
    lab.ok("lab", "renew", lab.topology, "node3")
    lab.ok("replace", lab.topology, "node3", "--yes=node3", f"--host-key={fingerprint(lab, 'node3')}", timeout=EMULATED)
    assert_replaced(lab, before, checksum)


def test_evacuate_and_restore(lab, guest):
    before, state = osd(lab), guest.state()
    lab.ok("evacuate", lab.topology, "node3", "--yes")
    assert (instances(lab)[MACHINE][0], osd(lab)["up"], guest.host() != "node3") == ("node3", 0, True)
    assert f"osd.{before['osd']} marked itself down" in lab.ssh("node1", "ceph log last 200")
    names = [f"away{number}" for number in range(20)]
    lab.ssh("node1", f"for name in {' '.join(names)}; do echo $name | rados -p incus put $name -; done")
    lab.ok("restore", lab.topology, "node3", "--yes", timeout=EMULATED)
    assert_serves_again(lab, before)
    assert guest.host() == "node3"
    guest.assert_kept_running(state)
    # A read is answered by the primary OSD.
    name = next(one for one in names if ceph(lab, f"osd map incus {one}")["acting_primary"] == before["osd"])
    assert lab.ssh("node1", f"rados -p incus get {name} -") == f"{name}\n"


def test_reboot(lab, guest):
    before, state = osd(lab), guest.state()
    report = json.loads(lab.ok("-o", "json", "reboot", lab.topology, "--nodes=node3", "--yes", timeout=EMULATED))
    assert [one["host"] for one in report["rebooted"]] == ["node3"]
    assert_serves_again(lab, before)
    guest.assert_kept_running(state)


def test_an_upgrade_rebuilds_the_machine_and_keeps_the_osd(lab, guest, tmp_path):
    before, state = osd(lab), guest.state()
    newer = Newer.made(tmp_path / "repository", "+mesh2", ("ceph",))
    newer.offer(lab)
    steps = lab.report("upgrade", lab.topology, "--dry-run")["runbook"]
    assert steps[-1].startswith("OSDs in virtual machines on node3, one by one")
    lab.ok("upgrade", lab.topology, "--yes", timeout=EMULATED)
    assert lab.ssh("node1", f"incus config get {MACHINE} user.meshctl.ceph").strip() == newer.versions["ceph-osd"]
    assert "Setting up ceph-osd" in lab.ssh("node3", f"incus console {MACHINE} --show-log")
    assert_serves_again(lab, before)
    guest.assert_kept_running(state)
    assert lab.report("upgrade", lab.topology, "--yes")["changed"] == 0
