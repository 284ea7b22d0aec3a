"""Advice that names a command of Ceph, Incus or the system is run as printed, in the situation that it is for."""

import json
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from meshctl.lab.names import lab_namespace, paths
from meshctl.lab.network.netns import call_in
from tests.fakes.inbox import Inbox
from tests.lab.advice import advised, follow, refusal
from tests.lab.backup.windows import window
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.guests import launch_containers, wait_for
from tests.lab.nas import write_key
from tests.lab.steps import CONTROLLER, NODES, TRIANGLE_TEXT, apply, hardware, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]

TEXT = TRIANGLE_TEXT + "incus: {virtual_machines: false}\n"
TWO_DISKS = TEXT.replace("13, disks: [/dev/sdb", "13, disks: [/dev/sdb, /dev/sdc")
DOCTOR = ("doctor", "--timeout=20")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("remedies") / "my.yaml"
    topology.write_text(TWO_DISKS)
    yield from running_cluster("man", topology=str(topology))


def wait_for_ceph(lab):
    wait_for("HEALTH_OK", lambda: "HEALTH_OK" in lab.ssh("node1", "ceph health"), 180)


def test_a_recent_crash(lab):
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    crash = {"crash_id": f"{now}_1", "timestamp": now, "entity_name": "osd.0"}
    lab.ssh("node1", "ceph crash post -i -", given=json.dumps(crash))
    lab.ssh("node1", advised(lab, DOCTOR, "ceph crash archive-all"))
    wait_for_ceph(lab)


def test_a_damaged_copy(lab):
    lab.ssh("node1", "rados -p incus put probe /etc/passwd")
    place = json.loads(lab.ssh("node1", "ceph osd map incus probe -f json"))
    lab.ssh("node1", f"ceph tell osd.{place['acting'][1]} injectdataerr incus probe")
    lab.ssh("node1", f"ceph config set osd bluestore_debug_inject_read_err true; ceph pg deep-scrub {place['pgid']}")
    lab.ssh("node1", advised(lab, DOCTOR, "ceph pg repair PG").replace("PG", place["pgid"]))
    wait_for_ceph(lab)
    lab.ssh("node1", "rados -p incus get probe - | cmp - /etc/passwd")


def test_a_pool_with_one_copy(lab):
    lab.ssh("node1", "ceph config set global mon_allow_pool_size_one true; ceph osd pool create own 1")
    lab.ssh("node1", "rbd pool init own; ceph osd pool set own size 1 --yes-i-really-mean-it")
    lab.ssh("node1", advised(lab, DOCTOR, "ceph osd pool set POOL size 3").replace("POOL", "own"))
    wait_for_ceph(lab)


def test_late_scrubs(lab):
    lab.ssh("node1", "ceph osd pool create late 1 --autoscale-mode=off && rbd pool init late")
    intervals = "ceph osd pool set late scrub_max_interval {0} && ceph osd pool set late deep_scrub_interval {0}"
    lab.ssh("node1", "ceph osd pool set late noscrub 1 && ceph osd pool set late nodeep-scrub 1")
    lab.ssh("node1", intervals.format(30))
    try:
        late = r"pg (\S+) not deep-scrubbed"
        groups = wait_for("a late scrub", lambda: re.findall(late, lab.ssh("node1", "ceph health detail")), 120)
        assert "PG_NOT_SCRUBBED" in lab.ssh("node1", "ceph health detail")
        command = advised(lab, DOCTOR, "ceph pg deep-scrub PG")
        for group in groups:
            lab.ssh("node1", command.replace("PG", group))
        wait_for_ceph(lab)
    finally:
        lab.ssh("node1", intervals.format(0))


@pytest.fixture
def local_telemetry(lab):
    """Direct Ceph's telemetry reports to a web server inside the lab."""
    with call_in(lab_namespace(lab.name), lambda: Inbox(CONTROLLER)) as inbox:
        for option in ("url", "device_url"):
            lab.ssh("node1", f"ceph config set mgr mgr/telemetry/{option} {inbox.url}")
        wait_for("the local URLs", lambda: lab.ssh("node1", "ceph telemetry status").count(inbox.url) == 2, 60)
        yield
        lab.ssh("node1", "ceph telemetry off")


@pytest.mark.usefixtures("local_telemetry")
@pytest.mark.parametrize("choice", ["on", "off"])
def test_telemetry_that_needs_a_new_opt_in(lab, choice):
    lab.ssh("node1", "ceph config set mgr mgr/telemetry/enabled true")
    lab.ssh("node1", advised(lab, DOCTOR, rf"ceph telemetry {choice}[^`]*"))
    wait_for_ceph(lab)
    assert json.loads(lab.ssh("node1", "ceph telemetry status"))["enabled"] == (choice == "on")


@pytest.mark.parametrize(("node", "suffix"), [("node2", ".pub"), ("node3", "*")])
def test_a_missing_host_key(lab, node, suffix):
    key = "/etc/ssh/ssh_host_ecdsa_key"
    public = lab.ssh(node, f"ssh-keygen -q -t ecdsa -N '' -f {key} && systemctl restart ssh && cat {key}.pub")
    address = f"172.31.0.1{node[-1]}"
    for file in (paths(lab.name).known_hosts, *paths(lab.name).state.rglob("known_hosts")):
        file.write_text(re.sub(rf"(?m)^(\S*{address}\S*) .*\n", rf"\1 {public}", file.read_text()))
    lab.ssh(node, f"rm /etc/ssh/ssh_host_ed25519_key{suffix} && systemctl restart ssh")
    Path(lab.topology).write_text(f"{TWO_DISKS}reboot: {{{window(6)}}}\n")
    problem = refusal(lab)
    assert problem["host"] == node
    follow(lab, node, problem["advice"])
    assert lab.bootstrap()["ok"]  # The gate of the timers logs in with the key.
    assert apply(lab, TWO_DISKS)["ok"]


def test_time_sources_that_are_offline(lab):
    for node in NODES:
        lab.ssh(node, "systemctl restart chrony; chronyc offline")
    command = advised(lab, ("verify",), "chronyc online")
    for node in NODES:
        lab.ssh(node, command)
    wait_until_healthy(lab, 180)


def test_a_disk_that_incus_has_forgotten(lab, tmp_path):
    key, archives = tmp_path / "key", tmp_path / "archives"
    archives.mkdir()
    launch_containers(lab, lost="--target node1")
    lab.ok("backup", lab.topology, "--without=unmanaged", f"--to={write_key(tmp_path)}", f"--out={archives}")
    lab.ssh("node1", "echo newer | incus file push -q - lost/root/note && incus stop lost")
    for table in ("instances", "storage_volumes"):
        lab.ssh("node1", f"incus admin sql global \"DELETE FROM {table} WHERE name = 'lost'\"")  # noqa: S608
    restore = ("restore-backup", str(next(archives.glob("triangle-*"))), f"--age-identity={key}", "--yes")
    lab.ssh("node1", advised(lab, restore, "incus admin recover"), given="yes\nyes\n")
    assert lab.ssh("node1", "incus start lost && incus file pull -q lost/root/note -") == "newer\n"


def test_a_crush_rule_whose_name_is_taken(lab):
    lab.ssh("node1", "ceph osd crush rule create-replicated any_osd default host")
    Path(lab.topology).write_text(TWO_DISKS + "ceph: {pools: {scratch: {failure_domain: osd}}}\n")
    lab.ssh("node1", advised(lab, ("plan",), r"ceph osd crush rule rename \w+ NAME"))
    lab.ok("bootstrap", lab.topology, "--yes", "--only", "ceph_pool")
    assert "any_osd" in lab.ssh("node1", "ceph osd pool get scratch crush_rule")
    wait_for_ceph(lab)


def test_a_failed_disk_that_the_topology_no_longer_has(lab):
    osd = json.loads(lab.ssh("node3", "ceph-bluestore-tool show-label --dev /dev/sdc"))["/dev/sdc"]["whoami"]
    lab.ssh("node3", f"systemctl stop ceph-osd@{osd}; dd if=/dev/zero of=/dev/sdc bs=1M count=4 conv=fsync")
    Path(lab.topology).write_text(TEXT)
    lab.ssh("node3", advised(lab, DOCTOR, r"ceph osd purge \d+ --yes-i-really-mean-it"))
    lab.ok("bootstrap", lab.topology, "--yes")
    wait_until_healthy(lab, 60)


def test_a_database_member_that_the_topology_no_longer_has(lab):
    hardware(lab, "power-off", "node3")
    Path(lab.topology).write_text("\n".join(line for line in TEXT.splitlines() if "node3" not in line))
    lab.ssh("node1", advised(lab, DOCTOR, r"incus admin cluster remove-raft-node [\d.:]+"), given="yes\n")
    wait_for("two members", lambda: "10.50.1.3" not in lab.ssh("node1", "incus admin cluster list-database"), 60)
