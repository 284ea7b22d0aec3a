"""The manual's commands take a snapshot of a container with its volume, and go back to it."""

import re

import pytest

from tests.lab.conftest import ROOT
from tests.lab.guests import IMAGE

pytestmark = [pytest.mark.lab, pytest.mark.long]

FILES = ("/root/note", "/data/note")


def manual_blocks():
    page = (ROOT / "docs/how-to/instances.md").read_text()
    section = page.partition("## Take a snapshot before a change")[2].partition("\n## ")[0]
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)


def run(lab, script):
    return lab.ssh("node1", f"set -e; exec </dev/null; {script}")


@pytest.fixture
def web(cluster):
    cluster.ssh("node1", "sh -s default snapshot-task marker", given=IMAGE)
    try:
        run(cluster, "incus storage volume create -q remote web_pages")
        # The image's init is a DHCP client, which ignores the usual signal for a shutdown.
        run(cluster, "incus launch -q snapshot-task web -c raw.lxc=lxc.signal.halt=SIGTERM")
        run(cluster, "incus storage volume attach remote web_pages web pages /data")
        yield cluster
    finally:
        run(cluster, "incus delete -f web; incus storage volume delete remote web_pages")
        run(cluster, "incus image delete snapshot-task")


def write_notes(lab, word):
    for file in FILES:
        run(lab, f"incus exec web -- sh -c 'echo {word} >{file}'")


def test_the_way_back_restores_the_root_disk_and_the_volume(web):
    take, go_back, delete = manual_blocks()
    write_notes(web, "earlier")
    run(web, take)
    write_notes(web, "later")
    run(web, go_back)
    assert run(web, f"incus exec web -- busybox cat {' '.join(FILES)}").split() == ["earlier", "earlier"]
    run(web, delete)
    assert run(web, "incus snapshot list web -f csv; incus storage volume snapshot list remote web_pages -f csv") == ""
