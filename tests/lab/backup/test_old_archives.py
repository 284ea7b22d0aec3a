"""Archives of a87a43d6 restore and their chain continues, on hosts that have only what meshctl has installed."""

import json
import os
import subprocess
import sys

import pyrage
import pytest

from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import launch_containers
from tests.released.source import source_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

SECTIONS = """ceph: {filesystems: {shared: {}}, gateway: {nodes: [node1], users: [app]}}
packages: {extra: [qemu-utils, qemu-block-extra]}
"""


def restore(lab, archive, key, *names):
    lab.ssh("node1", "incus delete -f", *names)
    lab.ok("restore-backup", lab.topology, archive, "--yes", key)
    lab.ssh("node1", "incus start", *names)
    assert lab.ssh("node1", "incus file pull -q web/root/a -").split() == ["first", "second"]


def test_an_old_chain_is_restored_and_continued(tmp_path, tmp_path_factory):
    source, identity = source_of("a87a43d6", tmp_path_factory.mktemp("old")), pyrage.x25519.Identity.generate()
    (tmp_path / "key").touch(0o600)
    (tmp_path / "key").write_text(str(identity))
    recipients, key = f"secrets: {{age_recipients: [{identity.to_public()}]}}", f"--age-identity={tmp_path}/key"
    (tmp_path / "my.yaml").write_text((ROOT / TRIANGLE).read_text() + SECTIONS + recipients)
    for lab in running_lab(f"old{os.getpid()}", "--image", "bare", topology=str(tmp_path / "my.yaml")):
        old = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "-o", "json", key]
        backup = ["backup", lab.topology, "--volumes", f"--out={tmp_path}"]
        subprocess.check_output([*old, "bootstrap", lab.topology, "--yes"], cwd=source, timeout=1200)
        launch_containers(lab, web="")
        for line in ("first", "second"):
            lab.ssh("node1", f"incus exec -T web -- sh -c 'echo {line} >>/root/a; sync -f /root/a'")
            archive = json.loads(subprocess.check_output([*old, *backup], cwd=source, timeout=600))["file"]
        lab.ok("bootstrap", lab.topology, "--yes", key)
        restore(lab, archive, key, "web")
        launch_containers(lab, cache="-s local")
        newest = lab.report(*backup, key)
        assert (newest["complete"], newest["left_out"]) == (True, [])
        restore(lab, newest["file"], key, "web", "cache")
