"""The hosts back up, renew and reboot by themselves; what is refused or missed is a message."""

import json
import os
import time
from functools import partial
from pathlib import Path

import pyrage
import pytest

from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in
from tests.fakes.inbox import Inbox
from tests.lab.backup.windows import window
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import running_lab
from tests.lab.diagnosis.messages import awaited
from tests.lab.guests import until, wait_for
from tests.lab.steps import NODES, TRIANGLE_TEXT, boot_id, without_power

pytestmark = [pytest.mark.lab, pytest.mark.long]

HERE = "172.31.0.253"
IDENTITY = pyrage.x25519.Identity.generate()
CLUSTER = f"""{TRIANGLE_TEXT.replace("172.31.0.13", "node3.example.net")}
secrets: {{age_recipients: [{IDENTITY.to_public()}]}}
"""
ALWAYS = f'{CLUSTER}monitoring: {{webhook: {{url: "http://{HERE}/hook"}}}}\n'
NOW = "systemctl start meshctl-timers.service"


def key(lab):
    return Path(lab.topology).with_name("key")


def stated(lab, sections):
    Path(lab.topology).write_text(ALWAYS + sections)
    lab.ok("bootstrap", lab.topology, "--yes", f"--age-identity={key(lab)}")
    assert lab.bootstrap()["changed"] == 0


def record(lab, name):
    return json.loads(lab.ssh("node1", f"ceph config-key get meshctl/timers/{name}"))


def done(lab, name):
    until(lab, "node2", f"{NOW}; ceph config-key get meshctl/timers/{name} | grep 'over.: true' || ! sleep 3", 180)
    assert not record(lab, name)["failure"]


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("timers") / "my.yaml"
    topology.write_text(ALWAYS)
    for lab in running_lab(f"tim{os.getpid()}", topology=str(topology)):
        key(lab).touch(0o600)
        key(lab).write_text(str(IDENTITY))
        yield lab


@pytest.fixture(scope="module")
def inbox(lab):
    with call_in(lab_namespace(lab.name), lambda: Inbox(HERE, (80, 25))) as made:
        yield made


def test_what_is_refused_or_missed_is_told(lab, inbox):
    stated(lab, f"backup: {{to: /mnt, without: [local], keep: 1, {window()}}}\nreboot: {{{window(6)}}}\n")
    began, missed = time.monotonic(), record(lab, "reboot") | {"due": time.time()}
    lab.ssh("node1", f"ceph config-key set meshctl/timers/reboot -i - && {NOW}", given=json.dumps(missed))
    awaited(inbox, began, ["timer-failed", "timer-missed"])
    assert any("mounted at /mnt" in one.body["text"] for one in inbox.received)
    told = lab.call("status", lab.topology, "--timeout=30")
    print(told.stdout)
    assert told.returncode == 4
    assert "backup every day" in told.stdout


def test_the_backup_is_written_once_its_place_is_there(lab, inbox, tmp_path):
    began, folder = time.monotonic(), f"/mnt/meshctl-triangle-{lab.ssh('node1', 'ceph fsid')[:8]}"
    lab.ssh("node2", "incus storage volume create remote data size=100MiB")
    lab.ssh("node2", "incus storage volume create local cache")
    lab.ssh(
        "node2", f"mount -t ramfs nas /mnt && mkdir {folder} && cd $_ && touch mine triangle-20200101T000000Z.tar.age"
    )
    done(lab, "backup")
    lab.ssh("node2", NOW)
    size, without, mine, archive = lab.ssh("node2", f"LC_ALL=C ls -A {folder}").split()
    assert lab.ssh("node2", f"cat {folder}/{without}") == '["local"]\n'
    assert (size[-5:], mine, archive[-13:]) == (".size", "mine", ".full.tar.age")
    (tmp_path / archive).write_bytes(bytes.fromhex(lab.ssh("node2", f"basenc --base16 {folder}/{archive}")))
    told = lab.report("backup", lab.topology, f"--verify={tmp_path / archive}", f"--age-identity={key(lab)}")
    assert {"https-ca.pem", "objects.json", "image.json"} <= {Path(one["name"]).name for one in told["members"]}
    awaited(inbox, began, ["timer-failed"], "resolved")
    notes = json.loads(lab.call("-o", "json", "status", lab.topology, "--timeout=30").stdout)["notes"]
    assert "the data of cache on the pool local (" in {one["issue"]: one["evidence"] for one in notes}["not-in-backup"]


def test_the_backup_goes_to_s3_with_the_remote_of_the_topology(lab):
    """The cluster's own gateway stands in for a provider's. It has no TLS, because rclone does not trust its CA."""
    gateway = "ceph: {gateway: {users: [safe], nodes: [node1], tls: false}}\n"
    stated(lab, gateway)
    Path(lab.topology).with_name("rclone.conf").write_text(remote := lab.ok("access", lab.topology, "--s3=safe"))
    name = remote.split("[")[1].split("]")[0]
    target = f"to: 'rclone:{name}:safe', rclone_config: rclone.conf, keep: 1, volumes: false"
    stated(lab, f"{gateway}backup: {{{window()}, {target}}}\n")
    done(lab, "backup")
    rclone = "rclone -q --config /usr/local/lib/meshctl/timers/rclone.conf"
    (archive,) = lab.ssh("node3", f"{rclone} lsf -R --files-only {name}:safe").split()
    file = Path(lab.topology).with_name("archive")
    file.write_bytes(bytes.fromhex(lab.ssh("node3", f"{rclone} cat {name}:safe/{archive} | basenc --base16")))
    assert lab.report("backup", lab.topology, f"--verify={file}", f"--age-identity={key(lab)}")["complete"]


def test_a_host_that_is_off_is_no_fault_of_the_other_hosts_timers(lab):
    with without_power(lab, "node3"):
        told = json.loads(lab.call("-o", "json", "doctor", lab.topology, "--timeout=30").stdout)
    assert [one["host"] for one in told["unreachable"]] == ["node3"]
    assert "the host cannot run the timers" not in [one["what"] for one in told["problems"]]
    wait_until_healthy(lab, 300)


def test_the_hosts_reboot_each_other_once(lab):
    """Started by systemd alone."""
    before, began = {boot_id(lab, node) for node in NODES}, time.monotonic()
    stated(lab, f"reboot: {{{window()}}}\n")
    read = partial(lab.there, "node1", "timeout 9 ceph config-key get meshctl/timers/reboot")
    # The pause is long, because each look is a login and a client of Ceph, on hosts that boot.
    wait_for("the reboots", read, 1500, accept=lambda done: '"over": true' in done.stdout, pause=10)
    print(kept := record(lab, "reboot"), f"{time.monotonic() - began:.0f} s")
    assert (sorted(kept["done"]), kept["failure"]) == (list(NODES), "")
    after = {boot_id(lab, node) for node in NODES}
    lab.ssh("node2", f"{NOW} && ! test -e /var/lib/meshctl-timers/ca.pem")
    assert before.isdisjoint(after)
    assert after == {boot_id(lab, node) for node in NODES}


def test_with_monitoring_alone_the_timers_go_and_the_examiner_stays(lab):
    stated(lab, "")
    assert not lab.ssh("node2", "find /etc -name 'meshctl-timers*'")
    assert not lab.ssh("node2", "find /var/lib/meshctl-timers /usr/local/lib/meshctl -name ca.pem -o -name rclone.conf")
    lab.ssh("node2", "! ceph config-key ls | grep timers")
    lab.ssh("node2", "systemctl is-active meshctl-examiner && ss -Hltn | grep :9486")


def test_without_the_sections_nothing_is_left(lab):
    Path(lab.topology).write_text(CLUSTER)
    lab.ok("bootstrap", lab.topology, "--yes", f"--age-identity={key(lab)}")
    names = "-name 'meshctl-timers*' -o -name 'meshctl-ssh*' -o -name 'meshctl-examiner*'"
    assert not lab.ssh("node2", f"find /etc /var/lib /usr/local/lib {names}")
    lab.ssh("node2", "! ss -Hltn | grep :9486 && ! test -e /usr/local/lib/meshctl/timers")
