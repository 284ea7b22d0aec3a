"""Containers and virtual machines follow their entries in `incus.instances`, and keep their data and their identity."""

import json
import os
import re
import shlex
from pathlib import Path

import pytest
import yaml

from meshctl.lab.image.guest import ON_HOSTS
from meshctl.topology.lint.rules import risk_names
from meshctl.topology.risks import REPEATED_FIRST_BOOT
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import instances, wait_for
from tests.lab.in_lan import write
from tests.lab.instances.entries import CLUSTER, pids
from tests.lab.nas import write_key
from tests.lab.network.lan_guests import BLOCKED, OPEN, build_image, page
from tests.lab.steps import edit, refused

pytestmark = [pytest.mark.lab, pytest.mark.long]
TOPOLOGY = f"""{CLUSTER}\
  projects: {{shop: {{pools: [remote], networks: [overlay], images: shared}}}}
  profiles: {{small: {{config: {{limits.processes: 50}}}}}}
  instances:
    web:
      image: httpd
      host: node2
      profiles: [default, small]
      memory: 64MiB
      disks: {{root: 1GiB, pages: {{size: 200MiB, path: /srv}}}}
      networks: {{eth0: {{network: overlay, address: 10.158.0.200}}}}
      cloud_init: "#cloud-config\\npassword: planted-secret\\n"
      port: 80
    db: {{image: httpd, project: shop, boot_order: 1}}
    vm:
      type: virtual-machine
      image: guest
      host: node2
      memory: 256MiB
      disks: {{data: 100MiB}}
      networks: {{eth0: {{network: overlay, address: 10.158.0.201}}}}
      config: {{security.secureboot: false}}
      port: 80
"""
LARGER = {
    "64MiB": "96MiB",
    "256MiB": "320MiB",
    "100MiB": "120MiB",
    "path: /srv}": "path: /srv}, new: {size: 50MiB, path: /new}",
    "10.158.0.200": "10.158.0.202",
    "      profiles: [default, small]\n": "",
}
IMAGES = rf"""set -e; cd "$(mktemp -d)"; mkdir rootfs; cd rootfs; mkdir bin sbin dev proc sys etc root
cp /bin/busybox bin/ && ln -s busybox bin/sh
printf '#!/bin/sh\n[ $1 != bound ] || ip address add $ip/$mask dev eth0\n' >etc/lease
printf '#!/bin/sh\ntrap exit PWR; udhcpc -b -s /etc/lease; httpd\nwhile :; do sleep 3600 & wait; done\n' >sbin/init
chmod 755 sbin/init etc/lease; cd ..
echo "{{architecture: $(uname -m), creation_date: 1}}" >metadata.yaml; tar -cf image.tar metadata.yaml rootfs
incus image import -q image.tar --alias httpd && incus image import -q {ON_HOSTS} --alias guest"""
SERVER, ROUTER, OUTSIDE = "10.20.1.50", "10.20.1.1", "203.0.113.1"
ALLOW = {"action": "allow"}
CHANGES_PENDING = 2


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    path = tmp_path_factory.mktemp("entries") / "entries.yaml"
    path.write_text(TOPOLOGY)
    yield from running_lab(f"ent{os.getpid()}", topology=str(path))


def inside(lab, command, name="web"):
    return lab.ssh("node1", f"incus exec -T {name} -- sh -c {shlex.quote(command)}").strip()


def follow(lab, notes, verb, name):
    """Run the command that a note recommends."""
    command = re.search(rf"`meshctl (instance {verb} \S+ {name})`", " ".join(notes))[1]
    return lab.ok(*command.split(), "--yes", *([name] if verb == "delete" else []))


def test_the_instances_can_be_skipped(lab):
    lab.ok("bootstrap", lab.topology, "--yes", "--skip-instances", timeout=1200)
    assert pids(lab) == {}
    lab.ssh("node1", "sh -s", given=IMAGES)
    lab.ssh("node1", "incus launch -q httpd manual -s local -c limits.cpu=1 -c user.token=planted-secret </dev/null")


def test_they_are_created_in_boot_order_and_answer(lab):
    assert "planted-secret" not in lab.call("-v", "plan", lab.topology).stdout
    assert "planted-secret" not in str(lab.bootstrap())
    listed = json.loads(lab.ssh("node1", "incus list --all-projects -f json"))
    assert [one["name"] for one in sorted(listed, key=lambda one: one["last_used_at"])] == ["manual", "db", "web", "vm"]
    inside(lab, "echo on-the-volume >/srv/file; echo on-the-root >/root/file; sync /srv/file /root/file")
    assert inside(lab, "wget -qO- http://10.158.0.200/srv/file", "manual") == "on-the-volume"
    assert inside(lab, "wget -qO- http://10.158.0.201/cgi-bin/state", "manual").endswith("new")
    assert lab.bootstrap()["changed"] == 0


def test_closed_ports_fail_the_gate_but_not_the_cluster(lab, tmp_path):
    (wrong := tmp_path / "wrong.yaml").write_text(TOPOLOGY.replace("port: 80", "port: 81"))
    problems = json.loads(lab.call("-o", "json", "verify", str(wrong), "--wait", "5").stdout)["problems"]
    seen = [one["seen"] for one in problems if "port 81" in one["what"]]
    assert seen == ["10.158.0.200: Connection refused", "10.158.0.201: Connection refused"]
    diagnosis = lab.ok("doctor", str(wrong), "--timeout", "60")
    assert "instance-entry" in diagnosis
    assert "vm does not answer on port 81" in diagnosis


def test_limits_apply_at_once_or_wait_for_a_restart(lab):
    before = pids(lab)
    for old, new in LARGER.items():
        edit(lab, old, new)
    print(plan := lab.call("plan", lab.topology).stdout)
    assert "vm needs a restart for limits.memory 256MiB -> 320MiB" in " ".join(plan.split())
    notes = lab.bootstrap()["notes"]
    assert pids(lab) == before
    assert lab.ssh("node1", "incus config get web limits.memory") == "96MiB\n"
    assert 30 < int(inside(lab, "df -m /new").split()[-5]) <= 50
    assert "instance-restart" in lab.ok("status", lab.topology, "--timeout", "60")
    follow(lab, notes, "restart", "web")
    assert inside(lab, "wget -qO- http://10.158.0.202/root/file", "manual") == "on-the-root"
    assert lab.ssh("node1", "incus list -f csv -c P web") == "default\n"
    follow(lab, notes, "restart", "vm")
    assert 'size = "320M"' in lab.ssh("node2", "cat /run/incus/vm/qemu.conf")
    assert "size 120 MiB" in lab.ssh("node2", "rbd info incus/custom_default_vm_data.block")
    assert inside(lab, "wget -qO- http://10.158.0.201/cgi-bin/state", "manual").endswith("clean")
    assert "restart" not in lab.ok("plan", lab.topology)


def test_a_removed_entry_deletes_nothing(lab):
    before = pids(lab)
    Path(lab.topology).write_text(Path(lab.topology).read_text().partition("    vm:")[0])
    edit(lab, "image: httpd\n", "image: other\n")
    report = lab.bootstrap()
    assert (report["changed"], pids(lab)) == (0, before)
    assert "web was created from httpd, and is not rebuilt from other" in report["notes"]
    edit(lab, "image: other", "image: httpd")


def test_imported_entries_change_nothing(lab, tmp_path):
    report = lab.report("import", lab.topology, "--instances", "--out", str(new := tmp_path / "new.yaml"))
    assert {"incus.instances.manual", "incus.instances.vm"} <= set(report["added"])
    assert "user.token" not in new.read_text()
    assert "restart" not in lab.ok("plan", str(new))


def test_the_explicit_command_deletes(lab):
    notes = lab.report("plan", lab.topology)["notes"]
    assert lab.call("instance", "delete", lab.topology, "vm", "--yes", "web").returncode == 1
    output = follow(lab, notes, "delete", "vm")
    assert set(instances(lab)) == {"manual", "web"}
    lab.ssh("node1", re.search(r"`(incus storage .*)`", " ".join(output.split()))[1])


def test_the_snapshots_of_the_manual_restore_the_root_disk_and_the_volume(lab):
    manual = (ROOT / "docs/how-to/instances.md").read_text()
    section = manual.partition("## Take a snapshot before a change")[2].partition("\n## ")[0]
    blocks = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    take, go_back, delete = (f"set -e; exec </dev/null; {block}" for block in blocks)
    inside(lab, "echo earlier | tee /root/note /srv/note")
    lab.ssh("node1", take)
    inside(lab, "echo later | tee /root/note /srv/note")
    lab.ssh("node1", go_back)
    assert inside(lab, "cat /root/note /srv/note").split() == ["earlier", "earlier"]
    lab.ssh("node1", delete)
    assert lab.ssh("node1", "incus snapshot list web -f csv") == ""
    assert lab.ssh("node1", "incus storage volume snapshot list remote web_pages -f csv") == ""


def test_a_new_instance_does_not_hide_its_backup(lab, tmp_path):
    Path(lab.topology).write_text(TOPOLOGY.partition("    vm:")[0])
    recipient, key = write_key(tmp_path), tmp_path / "key"
    lab.ok("backup", lab.topology, "--to", recipient, "--out", str(tmp_path))
    lab.ssh("node1", "incus delete -f web && incus storage volume delete remote web_pages")
    lab.bootstrap()
    restore = ("restore-backup", lab.topology, str(next(tmp_path.glob("*.age"))), "--age-identity", str(key))
    done = lab.call(*restore, "--yes")
    assert done.returncode == 6
    lab.ssh("node1", re.search(r"`(incus delete [^`]*)`", " ".join(done.stderr.split()))[1])
    lab.ok(*restore, "--yes")
    lab.bootstrap()
    assert inside(lab, "cat /srv/file /root/file").split() == ["on-the-volume", "on-the-root"]


def test_an_instance_on_a_local_pool_is_rolled_back(lab, tmp_path):
    recipient, key = write_key(tmp_path), tmp_path / "key"
    inside(lab, "echo saved >/root/file", "manual")
    saved = lab.report("backup", lab.topology, "--to", recipient, "--out", str(tmp_path))
    inside(lab, "echo newer >/root/file", "manual")
    options = ("--only=manual", "--roll-back", "--yes", f"--age-identity={key}")
    lab.ok("restore-backup", lab.topology, saved["file"], *options)
    lab.ssh("node1", "incus start manual manual-old")
    assert [inside(lab, "cat /root/file", name) for name in ("manual", "manual-old")] == ["saved", "newer"]


def test_the_disks_of_a_running_container_grow(lab):
    """The disks use Btrfs, because growing ext4 needs CAP_SYS_RESOURCE, which some test machines lack."""
    lab.ssh("node1", "incus storage set remote volume.block.filesystem=btrfs")
    for size in (1, 2):
        disks = f"{{root: {size}GiB, data: {{size: {size}GiB, path: /srv}}}}"
        Path(lab.topology).write_text(f"{CLUSTER}  instances: {{big: {{image: httpd, host: node2, disks: {disks}}}}}")
        lab.bootstrap()
        assert [inside(lab, f"df -m {path}", "big").split()[-5] for path in ("/", "/srv")] == [str(size * 1024)] * 2


def test_an_interrupted_growth_is_completed(lab):
    """A failed run leaves the record and a larger image, for which Incus does not grow the file system."""
    lab.ssh("node1", "incus config set big user.meshctl.growing=root && incus stop -f big")
    lab.ssh("node1", "rbd resize incus/container_big --size 3G")
    edit(lab, "root: 2GiB", "root: 3GiB")
    lab.bootstrap()
    assert inside(lab, "df -m /", "big").split()[-5] == "3072"
    assert lab.ssh("node1", "incus config get big user.meshctl.growing").strip() == ""
    lab.ssh("node1", "incus storage unset remote volume.block.filesystem")


def write_neighbours(lab, *, desk=None, user_data="#cloud-config\ntimezone: UTC\n", repeat_first_boot=False):
    """Write a topology with three containers under one ACL, and the machine `desk` with the given further keys."""

    def container(host, address):
        return {"image": "small", "host": host, "networks": {"eth0": {"network": "own", "address": address}}}

    incus = {
        "images": {"small": {"file": "small.tar"}},
        "acls": {"web": {"ingress": [ALLOW | {"protocol": "tcp", "destination_port": OPEN}], "egress": [ALLOW]}},
        "networks": {"own": {"address": f"{ROUTER}/24", "acls": ["web"]}},
        "instances": {
            "server": container("node1", SERVER) | {"cloud_init": user_data},
            "near": container("node1", "10.20.1.51"),
            "far": container("node2", "10.20.1.52"),
            "desk": {"type": "virtual-machine", "running": False, **(desk or {})},
        },
    }
    accept = [name for name in risk_names() if repeat_first_boot or name != REPEATED_FIRST_BOOT]
    write(lab.topology, yaml.safe_load(CLUSTER) | {"incus": incus, "accept": accept})


def plan_notes(lab):
    done = lab.call("-o", "json", "plan", lab.topology)
    assert done.returncode == CHANGES_PENDING, done.stdout + done.stderr
    return " ".join(json.loads(done.stdout)["notes"])


def assert_only_the_open_port_answers(lab):
    for asker in ("near", "far"):
        wait_for("the server", lambda asker=asker: page(lab, asker, SERVER, OPEN) == "server", 60)
        assert page(lab, asker, SERVER, BLOCKED) == ""


def test_an_egress_rule_without_a_destination_opens_no_port_of_a_neighbour(lab):
    build_image(Path(lab.topology).parent)
    lab.ssh("node1", "incus create -q --empty --vm desk -d root,size=64MiB </dev/null")
    write_neighbours(lab, desk={"windows": True})
    lab.bootstrap()
    assert_only_the_open_port_answers(lab)
    lab.ssh("node1", f"incus exec far -- ip route replace default via {ROUTER}")
    lab.ssh("node1", f"incus exec far -- busybox ping -c 1 -w 20 {OUTSIDE}")


def test_the_plan_says_what_stops_when_an_existing_rule_is_limited(lab):
    as_written = {"config": {}, "egress": [ALLOW | {"state": "enabled"}]}
    lab.ssh("node1", f"incus query -X PATCH -d '{json.dumps(as_written)}' /1.0/network-acls/web")
    wait_for("the closed port to open", lambda: page(lab, "far", SERVER, BLOCKED) == "server", 30)
    assert "stop reaching the other instances" in plan_notes(lab)
    lab.bootstrap()
    assert_only_the_open_port_answers(lab)


def test_a_machine_keeps_its_tpm_when_the_key_windows_is_deleted(lab):
    write_neighbours(lab)
    removal = re.search("`(incus config device remove [^`]+)`", plan_notes(lab))
    lab.bootstrap()
    assert "tpm" in lab.ssh("node1", "incus config device list desk").split()
    lab.ssh("node1", removal[1])
    assert lab.bootstrap()["changed"] == 0


def test_an_edit_repeats_the_first_boot_only_if_that_is_accepted(lab):
    identity = "incus config get server volatile.cloud-init.instance-id"
    before, edited = lab.ssh("node1", identity), "#cloud-config\npackages: []\n"
    write_neighbours(lab, user_data=edited)
    refused(lab, "bootstrap", "--yes")
    assert lab.call("instance", "restart", lab.topology, "server", "--yes").returncode == 6
    assert lab.ssh("node1", identity) == before
    write_neighbours(lab, user_data=edited, repeat_first_boot=True)
    lab.ok("instance", "restart", lab.topology, "server", "--yes")
    assert lab.ssh("node1", identity) != before
