"""A tenant at its quota blocks no maintenance, and the advice for a full Ceph stops the guest that fills it."""

import pytest

from tests.lab.advice import doctor
from tests.lab.guests import IMAGE, instances, until, wait_for
from tests.lab.in_lan import example, write
from tests.lab.incidents import RATIOS
from tests.lab.steps import ceph, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]

WRITER = """set -e
incus launch -q box hog -d root,size=2GiB --target node2 </dev/null
systemd-run -q incus exec hog -- sh -c 'while :; do
    busybox dd if=/dev/urandom bs=1M count=2 >>/filler && busybox sync /filler; busybox sleep 1
done'
"""
GROWTH = "grep -rqs growing_instances /run/meshctl-observer"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    shop = {"pools": {"remote": "1GiB"}, "networks": ["shopnet"], "instance": {"disk": "1GiB"}}
    networks = {"shopnet": {"address": "10.20.5.1/24"}}
    content = example("triangle", virtual_machines=False, networks=networks, projects={"shop": shop})
    yield from running_cluster("greedy", topology=write(tmp_path_factory.mktemp("greedy") / "my.yaml", content))


def test_a_tenant_with_an_image_gets_the_whole_quota_and_can_be_moved(lab):
    lab.ssh("node1", "sh -s shop box box", given=IMAGE)
    lab.ssh("node1", "incus launch -q box till --project shop -d root,size=1GiB --target node3 </dev/null")
    assert lab.there("node1", "incus storage volume create remote more size=64MiB --project shop").returncode
    lab.ok("evacuate", lab.topology, "node3", "--yes")
    assert lab.ssh("node1", "incus list --project shop -f csv -c sL") in {"RUNNING,node1\n", "RUNNING,node2\n"}
    lab.ok("restore", lab.topology, "node3", "--yes")


def test_the_advice_for_a_full_ceph_stops_the_writer(lab):
    lab.ssh("node1", "sh -s default box box", given=IMAGE)
    lab.ssh("node2", "sh -s", given=WRITER)
    until(lab, "node2", GROWTH, 400)
    osd = max(ceph(lab, "osd df")["nodes"], key=lambda one: one["kb_used"])
    lab.ssh("node1", RATIOS.format(*(f"{(osd['kb_used'] + mib * 1024) / osd['kb']:.6f}" for mib in (5, 10, 20))))

    def full():
        return [one for one in doctor(lab)["issues"] if one["evidence"].startswith("OSD_FULL")]

    (finding,) = wait_for("a full OSD", full, 180)
    assert "/ of hog by" in finding["evidence"]
    stop, reset = finding["fix"].split("`")[1::2]
    lab.ssh("node1", stop)
    assert instances(lab)["hog"][1] == "STOPPED"
    lab.ssh("node1", "incus delete hog")
    until(lab, "node1", "! ceph health detail | grep -q OSD_FULL", 120)
    lab.ssh("node1", reset)
    lab.ssh("node1", "incus exec till --project shop -- sh -c 'echo kept >/file && busybox sync /file' </dev/null")
