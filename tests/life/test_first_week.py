"""An owner who improvises is told the truth, and the advice works: renaming, deleting, restoring and asking why."""

import json
import os
import re
import tarfile
import time

import pytest
import yaml

from tests.lab.conftest import ROOT
from tests.lab.guests import wait_for
from tests.life import failures, maintenance
from tests.life.life import Life
from tests.life.owner import REFUSED

pytestmark = [pytest.mark.lab, pytest.mark.long]

UNHEALTHY = 4


def entries(cluster):
    return cluster.memory.topology["incus"]["instances"]


def why(cluster, *options):
    text = cluster.lab.ok("why", cluster.lab.topology, *options, timeout=300)
    cluster.say(text)
    return " ".join(text.split())


def rename(cluster, old, new):
    entries(cluster)[new] = entries(cluster).pop(old)
    cluster.memory.write_topology(cluster.lab)
    refused = cluster.owner.attempt("bootstrap")
    assert (refused.code, refused.report["changed"]) == (REFUSED, 0), refused
    cluster.owner.follow(refused.problems[0]["advice"], "node1")


def edit_entries(cluster, random):
    """The renamed instance keeps its records, which the checker reads under the old name afterwards."""
    entries(cluster)["web"]["disks"]["data"]["config"] = {"snapshots.schedule": "* * * * *"}
    rename(cluster, "web", "www")
    cluster.apply_topology()
    snapshots = "storage volume snapshot list remote www_data -f csv"
    wait_for("a scheduled snapshot of the volume", lambda: cluster.workload.incus(snapshots), 180)
    del entries(cluster)["www"]["disks"]["data"]["config"]
    cluster.apply_topology()
    assert not cluster.workload.incus("storage volume get remote www_data snapshots.schedule").strip()
    rename(cluster, "www", "web")
    cluster.apply_topology()
    cluster.may_restart = {"web"}


def extract_from_a_volume(cluster, archive):
    out = cluster.directory / f"records-{time.time():.0f}"
    cluster.owner.operate("extract", archive, "web", "/mnt/data/records", f"--out={out}")
    assert re.search(r"^1 [0-9a-f]{8}$", out.read_text(), re.MULTILINE)


def delete_a_disk_that_is_open(cluster):
    cluster.workload.incus("create -q workload spare --target node2 </dev/null")
    cluster.lab.ssh("node3", "systemd-run --unit=holder sh -c 'sleep 600 | rbd watch incus/container_spare'")
    wait_for("the watcher", lambda: "watcher=" in cluster.lab.ssh("node1", "rbd status incus/container_spare"), 60)
    failed = cluster.owner.attempt("instance delete", "spare", "--yes", "spare")
    assert "node3 (10.50.40.3) has incus/container_spare open" in str(failed.problems), failed
    cluster.lab.ssh("node3", "systemctl stop holder")
    wait_for("the deletion", lambda: not cluster.owner.attempt("instance delete", "spare", "--yes", "spare").code, 120)


def rebuild_the_topology(cluster, archive):
    """The archive has no image file. The topology is valid without the entries that the message names."""
    (directory := cluster.directory / f"rebuilt-{time.time():.0f}").mkdir()
    file, key = directory / "new.yaml", f"--age-identity={cluster.directory / 'key'}"
    said = cluster.lab.call(key, f"--state-dir={directory / 'state'}", "restore-backup", str(file), archive).stderr
    assert "delete incus.images.workload (the restore brings back" in said, said
    topology = yaml.safe_load(file.read_text())
    del topology["incus"]["images"]["workload"]
    file.write_text(yaml.safe_dump(topology))
    cluster.lab.ok("validate", str(file))


def delete_and_restore(cluster, random):
    maintenance.backup(cluster, random)
    saved = cluster.memory.backup
    extract_from_a_volume(cluster, saved.file)
    rebuild_the_topology(cluster, saved.file)
    cluster.may_restart = {"web", "files"}
    cluster.workload.incus("delete --force web files")
    for name in ("web", "files"):
        cluster.workload.incus(f"storage volume delete remote {name}_data")
        cluster.workload.history.roll_back(cluster.guests[name].mac, saved.acknowledged)
    (missing,) = (note for note in cluster.owner.diagnosis()["notes"] if note["issue"] == "instance-entry")
    cluster.owner.follow(missing["fix"].replace("ARCHIVE", saved.file), "node1")
    notes = cluster.owner.operate("restore-backup", saved.file, "--only=files")["notes"]
    cluster.owner.follow(next(note for note in notes if "the others that ran" in note), "node1")

    began = time.monotonic()
    stopped = cluster.owner.attempt("verify", "--wait=600")
    assert (stopped.code, "web is stopped" in str(stopped.problems)) == (UNHEALTHY, True), stopped
    assert time.monotonic() - began < 600, "verify waits for an instance that nothing starts"
    cluster.apply_topology()
    story = why(cluster, "--instance=web")
    assert re.search("web was renamed.*web was deleted.*web was restored from a backup", story)
    delete_a_disk_that_is_open(cluster)


def reboot_after_a_loss(cluster, random):
    failures.lose_host(cluster, "node2", lambda: cluster.hardware("power-off", "node2"))
    cluster.hardware("power-on", "node2")
    failures.wait_for_return(cluster, failures.WITHOUT_CHECK)
    cluster.may_restart = cluster.containers()
    run = cluster.owner.attempt("reboot", "--nodes=node2")
    assert (run.code, bool(re.search(r"web +node\d +returns to node2", run.progress))) == (0, True), run
    incidents = cluster.owner.operate("why")["incidents"]
    crash = next(one for one in reversed(incidents) if one["kind"] == "host-crash")
    reboot = next(one for one in reversed(incidents) if "meshctl reboot" in one["cause"]["text"])
    assert all(entry["at"] <= reboot["cause"]["at"] for entry in crash["consequences"]), crash
    assert len([entry for entry in reboot["consequences"] if not entry.get("expected")]) <= 10, reboot
    why(cluster, "--instance=web")
    ask_for_support(cluster)


def ask_for_support(cluster):
    """The network is called `home`, and `eth0` is a key of the topology."""
    out = cluster.directory / f"support-{time.time():.0f}.tar.gz"
    aliases = cluster.owner.operate("support", "--anonymize", f"--out={out}")["aliases"]
    assert not re.search('"(eth0|bridge)"', json.dumps(aliases)), aliases
    with tarfile.open(out) as archive:
        text = b"".join(archive.extractfile(one).read() for one in archive if one.isfile()).decode(errors="replace")
    assert ("eth0" in text, "bridge br-int" in text) == (True, True)
    assert cluster.memory.topology["secrets"]["age_recipients"][0] not in text


EVENTS = [(event.__name__, event) for event in (edit_entries, delete_and_restore, reboot_after_a_loss)]


def test_the_first_week():
    Life(f"week{os.getpid()}", ROOT / "build/first-week", "triangle", 1, EVENTS, all_features=False).run()
