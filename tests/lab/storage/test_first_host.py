"""A single host with three disks survives the loss of one, also if release 0.5.0 gave it a single copy."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.advice import doctor
from tests.lab.conftest import running_lab
from tests.lab.guests import launch_containers, process_id, until, wait_for
from tests.released.source import source_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

THREE_DISKS = "[/dev/sdb, /dev/sdc, /dev/sdd]"
ONE_HOST = f"""cluster: first
mesh: {{loopbacks: 10.50.31.0/24, links: 10.50.131.0/24}}
incus: {{virtual_machines: false}}
nodes:
  node1: {{address: 172.31.31.11, disks: {THREE_DISKS}}}
"""
NODE2 = "  node2: {address: 172.31.31.12, disks: [/dev/sdb]}\n"
NODE3 = "  node3: {address: 172.31.31.13, disks: [/dev/sdb]}\n"
CABLES = ("node1:eth1 <-> node2:eth2", "node2:eth1 <-> node3:eth2", "node3:eth1 <-> node1:eth2")
TWO_HOSTS = f"{ONE_HOST}{NODE2}cables: {json.dumps(CABLES[:1])}\n"
THREE_HOSTS = f"{ONE_HOST}{NODE2}{NODE3}cables: {json.dumps(CABLES)}\n"


def write(lab, text, accepted=""):
    Path(lab.topology).write_text(f"{text}accept: [{accepted}]\n")


def issues(lab):
    return {one["issue"] for one in doctor(lab, 60)["issues"]}


def copies(lab):
    """Return the sets of OSDs that hold the placement groups of the instances' pool."""
    groups = json.loads(lab.ssh("node1", "ceph pg ls-by-pool incus -f json"))["pg_stats"]
    return [set(group["acting"]) if group["state"].startswith("active+clean") else set() for group in groups]


def write_and_read(lab, text):
    script = f"echo {text} >/root/note && sync -f /root/note && cat /root/note"
    assert lab.ssh("node1", f"timeout 60 incus exec -T web -- sh -c '{script}'").strip() == text


def survives_a_lost_disk(lab):
    """Stop an OSD, and read the container's whole image past every cache. A timer starts the OSD again."""
    lab.ssh("node1", "systemd-run -q --on-active=180 systemctl start ceph-osd@1 && systemctl stop ceph-osd@1")
    lab.ssh("node1", "timeout 120 rbd export --no-progress incus/container_web - >/dev/null")
    write_and_read(lab, "without-a-disk")
    lab.ssh("node1", "systemctl start ceph-osd@1")
    wait_for("the OSD's copies", lambda: all(copies(lab)) and any(1 in osds for osds in copies(lab)), 180)
    until(lab, "node1", "ceph health | grep -qx HEALTH_OK", 180)


def test_a_new_host_keeps_three_copies_which_move_to_the_later_hosts(tmp_path):
    (tmp_path / "my.yaml").write_text(THREE_HOSTS)
    for lab in running_lab(f"first{os.getpid()}", topology=str(tmp_path / "my.yaml")):
        write(lab, ONE_HOST.replace(THREE_DISKS, "[/dev/sdb]"))
        refused = lab.call("bootstrap", lab.topology, "--yes")
        print(refused.stderr)
        assert (refused.returncode, "`single-copy`" in refused.stderr) == (6, True)
        assert lab.ssh("node1", "wipefs /dev/sdb") == ""

        write(lab, ONE_HOST)
        lab.bootstrap()
        assert issues(lab) == set()
        launch_containers(lab, web="")
        assert {len(osds) for osds in copies(lab)} == {3}
        survives_a_lost_disk(lab)

        print(lab.call("doctor", lab.topology, "--timeout=60").stdout)
        assert issues(lab) == {"no-backup", "no-alerts"}
        write(lab, f"{ONE_HOST}ceph: {{local_reads: true}}\n", "no-backup, no-alerts")
        assert issues(lab) >= {"unaccepted-risk"}
        assert lab.call("bootstrap", lab.topology, "--yes").returncode == 6

        for text, node in ((TWO_HOSTS, "node2"), (THREE_HOSTS, "node3")):
            write(lab, text, "no-backup, no-alerts")
            lab.ok("add", lab.topology, node, "--yes", timeout=900)
        wait_for("a copy on each host", lambda lab=lab: all(osds > {3, 4} for osds in copies(lab)), 300)
        write_and_read(lab, "on-three-hosts")
        assert issues(lab) == set()


def test_the_single_copy_of_an_earlier_release_is_reported_and_the_advice_adds_one(tmp_path):
    (tmp_path / "my.yaml").write_text(ONE_HOST)
    released = source_of("7e5f186d", tmp_path / "released")
    for lab in running_lab(f"first{os.getpid()}", topology=str(tmp_path / "my.yaml")):
        argv = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "bootstrap", lab.topology, "--yes"]
        subprocess.run(argv, cwd=released, capture_output=True, timeout=900, check=True)
        launch_containers(lab, web="")
        process = process_id(lab, "node1", "web")

        write(lab, ONE_HOST, "no-backup, no-alerts")
        lab.bootstrap()
        assert {len(osds) for osds in copies(lab)} == {1}
        (finding,) = doctor(lab, 60)["issues"]
        assert finding["issue"] == "single-copy"

        setting = next(part for part in finding["fix"].split("`") if part.startswith("ceph: "))
        write(lab, f"{ONE_HOST}{setting}\n", "no-backup, no-alerts")
        lab.bootstrap()
        wait_for("two copies", lambda lab=lab: {len(osds) for osds in copies(lab)} == {2}, 300)
        assert issues(lab) == set()
        survives_a_lost_disk(lab)
        assert process_id(lab, "node1", "web") == process
