"""Release 0.1.1 builds a cluster on bare hosts and writes a chain of archives. Today's code then takes over."""

import json
import os
import subprocess
import sys

import pytest

from tests.lab.advice import status
from tests.lab.conftest import running_lab
from tests.lab.guests import Guest, launch_containers
from tests.lab.nas import Nas, write_topology
from tests.released.source import source_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

RELEASE = "a87a43d6"
SECTIONS = """ceph: {filesystems: {shared: {}}, gateway: {nodes: [node1], users: [app]}}
packages: {extra: [qemu-utils, qemu-block-extra]}
"""
PROCESS = "incus info web | grep -E '^(PID|Location)'"


@pytest.fixture(scope="module")
def nas(tmp_path_factory):
    directory = tmp_path_factory.mktemp("old")
    for lab in running_lab(f"old{os.getpid()}", "--image", "bare", topology=write_topology(directory, SECTIONS)):
        yield Nas(lab, directory)


@pytest.fixture(scope="module", autouse=True)
def old_archive(nas, tmp_path_factory):
    """Let the release build the cluster and write two archives, and return the newer one."""
    source = source_of(RELEASE, tmp_path_factory.mktemp("source"))

    def run_release(*words):
        argv = [sys.executable, "-m", "meshctl", f"--lab={nas.lab.name}", "-o", "json", *nas.words(*words)]
        return json.loads(subprocess.check_output(argv, cwd=source, timeout=1200))

    assert run_release("bootstrap", "--yes")["ok"]
    launch_containers(nas.lab, web="--target node3")
    for line in ("first", "second"):
        nas.lab.ssh("node1", f"incus exec -T web -- sh -c 'echo {line} >>/root/a; sync -f /root/a'")
        archive = run_release("backup", "--volumes", f"--out={nas.directory}")["file"]
    return archive


def test_maintenance_works_before_the_first_bootstrap(nas):
    """The release's single CA and its gateway without TLS are faults today, but they block no maintenance."""
    report = status(nas.lab, "--timeout=60")
    assert {one["issue"] for one in report["issues"]} <= {"former-ca", "plain-s3"}
    assert {name for name, layer in report["layers"].items() if layer["state"] in {"degraded", "broken"}} <= {"pki"}
    for command in ("evacuate", "restore"):
        nas.run(command, "node3", "--yes")


def test_the_cluster_gets_virtual_machines_without_an_outage(nas):
    lab = nas.lab
    assert "not supported" in lab.there("node1", "incus create -q --empty --vm none").stderr
    before = lab.ssh("node1", PROCESS)
    nas.run("bootstrap", "--yes")
    guest = Guest.launch(lab, "vm")
    guest.state()
    assert lab.ssh("node1", PROCESS) == before
    assert nas.run("bootstrap", "--yes")["changed"] == 0
    guest.delete()
    lab.ssh("node1", "incus image delete guest")


def restore(nas, archive, *names):
    nas.lab.ssh("node1", "incus delete -f", *names)
    nas.run("restore-backup", archive, "--yes")
    nas.lab.ssh("node1", "incus start", *names)
    assert nas.lab.ssh("node1", "incus file pull -q web/root/a -").split() == ["first", "second"]


def test_the_old_chain_is_restored_and_continued(nas, old_archive):
    restore(nas, old_archive, "web")
    launch_containers(nas.lab, cache="-s local")
    newest = nas.run("backup", f"--out={nas.directory}")
    assert (newest["complete"], newest["left_out"]) == (True, [])
    restore(nas, newest["file"], "web", "cache")
