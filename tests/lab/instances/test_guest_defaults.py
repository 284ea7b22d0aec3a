"""Under default settings, a guest keeps its closed ports, its identity, its TPM and its unsynced data."""

import json
import os
import re

import pytest

from tests.lab.advice import doctor, follow
from tests.lab.conftest import running_lab
from tests.lab.guests import SMALL, Guest, wait_for
from tests.lab.in_lan import example, write
from tests.lab.network.lan_guests import BLOCKED, OPEN, build_image, page

pytestmark = [pytest.mark.lab, pytest.mark.long]

WEB, ROUTER, OUTSIDE = "10.20.1.50", "10.20.1.1", "203.0.113.1"
ALLOW = {"action": "allow"}
USER_DATA = "#cloud-config\ntimezone: UTC\n"
CHANGES_PENDING = 2
ACCEPTED = ["no-backup", "no-alerts"]


def write_topology(path, *, user_data=USER_DATA, accept=(), **instances):
    def entry(host, address):
        return {"image": "small", "host": host, "networks": {"eth0": {"network": "own", "address": address}}}

    content = example(
        "triangle",
        images={"small": {"file": "small.tar"}},
        acls={"web": {"ingress": [ALLOW | {"protocol": "tcp", "destination_port": OPEN}], "egress": [ALLOW]}},
        networks={"own": {"address": f"{ROUTER}/24", "acls": ["web"]}},
        instances={
            "web": entry("node1", WEB) | {"cloud_init": user_data},
            "near": entry("node1", "10.20.1.51"),
            "far": entry("node3", "10.20.1.52"),
            **instances,
        },
    )
    return write(path, content | {"accept": [*ACCEPTED, *accept]})


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    directory = tmp_path_factory.mktemp("defaults")
    build_image(directory)
    for lab in running_lab(f"defaults{os.getpid()}", topology=write_topology(directory / "t.yaml")):
        lab.bootstrap()
        yield lab


def plan_notes(lab):
    done = lab.call("-o", "json", "plan", lab.topology)
    assert done.returncode == CHANGES_PENDING, done.stdout + done.stderr
    return " ".join(json.loads(done.stdout)["notes"])


def assert_only_the_open_port_answers(lab):
    for asker in ("near", "far"):
        wait_for("web to answer", lambda asker=asker: page(lab, asker, WEB, OPEN) == "web", 60)
        assert page(lab, asker, WEB, BLOCKED) == ""


def test_an_egress_rule_without_a_destination_opens_no_port_of_a_neighbour(lab):
    assert_only_the_open_port_answers(lab)
    lab.ssh("node1", f"incus exec far -- ip route replace default via {ROUTER}")
    lab.ssh("node1", f"incus exec far -- busybox ping -c 1 -w 20 {OUTSIDE}")


def test_the_plan_says_what_stops_when_an_existing_rule_is_limited(lab):
    as_written = {"config": {}, "egress": [ALLOW | {"state": "enabled"}]}
    lab.ssh("node1", f"incus query -X PATCH -d '{json.dumps(as_written)}' /1.0/network-acls/web")
    wait_for("the closed port to open", lambda: page(lab, "far", WEB, BLOCKED) == "web", 30)
    assert "stop reaching the other instances" in plan_notes(lab)
    lab.bootstrap()
    assert_only_the_open_port_answers(lab)


def test_an_edit_repeats_the_first_boot_only_if_that_is_accepted(lab):
    identity = "incus config get web volatile.cloud-init.instance-id"
    before, edited = lab.ssh("node1", identity), "#cloud-config\npackages: []\n"
    write_topology(lab.topology, user_data=edited)
    for command in (("bootstrap", lab.topology, "--yes"), ("instance", "restart", lab.topology, "web", "--yes")):
        assert lab.call(*command).returncode == 6
    assert lab.ssh("node1", identity) == before
    write_topology(lab.topology, user_data=edited, accept=["repeated-first-boot"])
    lab.ok("instance", "restart", lab.topology, "web", "--yes")
    assert lab.ssh("node1", identity) != before
    write_topology(lab.topology, accept=["repeated-first-boot"])
    lab.ok("instance", "restart", lab.topology, "web", "--yes")


def test_a_machine_keeps_its_tpm_when_the_key_windows_is_deleted(lab):
    machine = {"type": "virtual-machine", "running": False}
    lab.ssh("node1", "incus create -q --empty --vm desk -d root,size=64MiB </dev/null")
    write_topology(lab.topology, desk=machine | {"windows": True})
    lab.bootstrap()
    write_topology(lab.topology, desk=machine)
    removal = re.search("`(incus config device remove [^`]+)`", plan_notes(lab))
    lab.bootstrap()
    assert "tpm" in lab.ssh("node1", "incus config device list desk").split()
    lab.ssh("node1", removal[1])
    assert lab.bootstrap()["changed"] == 0


def drain_and_restore(lab):
    told = lab.ok("evacuate", lab.topology, "node2", "--yes")
    lab.ok("restore", lab.topology, "node2", "--yes")
    return " ".join(told.split())


def test_a_stateful_stop_shuts_a_machine_down_until_the_doctors_advice_lets_it_suspend(lab):
    # On Ceph, the advice grows a mounted ext4. That needs CAP_SYS_RESOURCE, which the lab's machine may lack.
    options = f"{SMALL} -s local -c cluster.evacuate=stateful-stop -d root,size.state=200MiB --target node2"
    guest = Guest.launch(lab, "vm", options)
    before = guest.state()
    told = drain_and_restore(lab)
    after = Guest.reach(lab, "vm").state()
    assert (after.boot_id != before.boot_id, after.previous_boot) == (True, "clean")
    assert "size.state" in told
    (note,) = (one for one in doctor(lab, 60)["notes"] if one["issue"] == "state-not-saved")
    follow(lab, "node1", note["fix"])
    before = Guest.reach(lab, "vm").state()
    assert "size.state" not in drain_and_restore(lab)
    Guest.reach(lab, "vm").assert_kept_running(before)
