"""The hosts examine the cluster by themselves. Faults become messages, and a healthy cluster is silent.

MESHCTL_ROUNDS is the number of rolling reboots.
"""

import json
import os
import time
from pathlib import Path

import pytest

from meshctl.agent.examination import FILE, UNIT
from meshctl.lab.hosts.cgroups import host_cgroup
from meshctl.roles.monitoring.files import SERVICES, unit
from meshctl.topology import load
from tests.lab.advice import doctor
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.diagnosis.examinations import cpu_shares, result
from tests.lab.diagnosis.messages import (
    WITHIN,
    awaited,
    changed_alerts,
    heartbeats,
    query,
    sent_alerts,
    told,
    wait_for_calm,
)
from tests.lab.diagnosis.named_parts import NAMED_PARTS, check_named_everywhere
from tests.lab.guests import delete_all, launch_containers, wait_for
from tests.lab.healing.outages import restored, taken_over
from tests.lab.maintenance.reboots import reboot
from tests.lab.steps import CONTROLLER, NODES, open_inbox, without_power, write_triangle

pytestmark = [pytest.mark.lab, pytest.mark.long]

SECTION = f"""
monitoring:
  mail: {{to: me@example.net, server: {CONTROLLER}, port: 25, tls: none, secret: token}}
  ntfy: {{url: "http://{CONTROLLER}/topic", secret: token}}
  matrix: {{url: "http://{CONTROLLER}", room: "!room:example.net", secret: token}}
  webhook: {{url_file: hook}}
  heartbeat: {{url: "http://{CONTROLLER}/alive"}}
  prometheus: http://{CONTROLLER}/api/v1/write
"""
SLOW_MAIL = 6
"""The seconds before the mail server greets. The next host must not send the same mail meanwhile."""
STALE = "time() - timestamp(meshctl_ceph_placement_groups) > 90"
"""What a Prometheus saw before its host went down."""
OSPF = "vtysh -c configure -c '{}' -c '{}'"
AVOID = "max-metric router-lsa administrative"
LOSSY_CABLE = "table netdev loss { chain in { type filter hook ingress device eth1 priority -500; %s; }; }\n"
LOSSY_CABLE %= "icmp type echo-request numgen random mod 100 < 20 drop"


def configured(where, line):
    return OSPF.format(where, line), OSPF.format(where, f"no {line}")


FAULTS = {
    "settings": {
        "flag-left-behind": ("ceph osd set noout", "ceph osd unset noout"),
        "full-osd": ("ceph osd set-nearfull-ratio 0.0001", "ceph osd set-nearfull-ratio 0.85"),
        "traffic-kept-away": configured("router ospf", AVOID),
        "no-adjacency": configured("interface eth1", "ip ospf passive"),
        "healing-stopped": ("systemctl stop meshctl-healing", "systemctl start meshctl-healing"),
    },
    "stalls": {
        "unequal-mtu": ("ip link set eth1 mtu 1400", "ip link set eth1 mtu 1500"),
        "paused-ceph": ("ceph osd pause", "ceph osd unpause"),
    },
}
"""Some at a time, on node3: what makes each, and what mends it."""
CELLS_IN_TURN = (
    ("osd-disk/hung", "chrony/killed", "uplink/hung"),
    ("mesh-nic/killed", "observer/stopped"),
    ("ovn-controller/no-program",),
    ("ceph-mon/no-state",),
    ("ceph-osd/no-program",),
    ("incus/no-program",),
)
"""The cells of one row fail together. None of them may explain another, because the page shows only root causes."""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    directory = tmp_path_factory.mktemp("alerts")
    (directory / "token").write_text("s3cret\n")
    (directory / "hook").write_text(f"http://{CONTROLLER}/hook\n")
    yield from running_lab(f"alert{os.getpid()}", topology=write_triangle(directory, SECTION))


@pytest.fixture(scope="module")
def inbox(lab):
    with open_inbox(lab, SLOW_MAIL) as made:
        assert lab.bootstrap()["ok"]
        launch_containers(lab, **{f"on-{node}": f"--target {node}" for node in NODES}, web="--target node1")
        yield made


def next_result(lab, node="node2"):
    before = result(lab, node)
    return wait_for("a new result", lambda: (found := result(lab, node)) != before and found, 240)


def notes(lab):
    return [note["issue"] for note in doctor(lab, 60)["notes"]]


def summaries(inbox, since):
    return [alert["annotations"]["summary"] for alert in sent_alerts(inbox, since) if alert["status"] == "firing"]


def test_every_host_has_the_result_from_which_the_page_is_rendered(lab, inbox):
    wait_for("the first result", lambda: all(result(lab, node) for node in NODES), 180)
    found = result(lab, "node3")
    assert (found.examiner, found.verdict, found.faults) == ("node1", "healthy", ())
    assert "triangle is healthy" in found.page(load(lab.topology))


def test_a_test_message_leaves_every_host_by_every_channel(lab, inbox):
    assert lab.bootstrap()["changed"] == 0
    assert len(lab.report("alerts", "test", lab.topology)["messages"]) == 15
    assert [one.secret for one in inbox.received].count("s3cret") == 9
    assert lab.there("node1", "systemctl is-enabled prometheus prometheus-node-exporter").stdout.count("disabled") == 2


def test_a_healthy_cluster_is_watched_cheaply(lab, inbox):
    groups = [host_cgroup(lab.name, "node2") / "payload/system.slice" / unit(name) for name in SERVICES[:4]]
    wait_for_calm(lab)
    began, before = time.monotonic(), [int((one / "cpu.stat").read_text().split()[1]) for one in groups]
    examining = cpu_shares(lab)
    seconds, after = time.monotonic() - began, [int((one / "cpu.stat").read_text().split()[1]) for one in groups]
    pages = [Path("/proc", (one / "cgroup.procs").read_text().split()[0], "statm").read_text() for one in groups]
    megabytes = sum(int(one.split()[1]) for one in pages) * os.sysconf("SC_PAGE_SIZE") / 1e6
    watching = [round((b - a) / 1e4 / seconds, 2) for a, b in zip(before, after, strict=True)]
    print(f"% of a core: {watching} for the services, {examining} for the examinations; {megabytes:.0f} MB")
    assert sum(examining) / len(examining) <= 3
    assert megabytes < 300
    assert told(inbox, 0).keys() <= {"test"}
    assert any(one.path == "/api/v1/write" for one in inbox.received)


def test_every_panel_of_the_dashboard_has_data(lab, inbox):
    panels = json.loads((ROOT / "docs/how-to/grafana.json").read_text())["panels"]
    empty = {panel["title"] for panel in panels for one in panel.get("targets", ()) if not query(lab, one["expr"])}
    counted = "cpu" in lab.ssh("node1", "cat /sys/fs/cgroup/cgroup.controllers").split()
    assert empty <= (set() if counted else {"Cores in use"})


@pytest.mark.parametrize("kind", FAULTS)
def test_each_fault_is_told_and_so_is_its_end(lab, inbox, kind):
    wait_for_calm(lab)
    began = time.monotonic()
    try:
        lab.ssh("node3", " && ".join(make for make, _ in FAULTS[kind].values()))
        print(seconds := awaited(inbox, began, FAULTS[kind]))
    finally:
        mended = time.monotonic()
        lab.ssh("node3", " && ".join(mend for _, mend in FAULTS[kind].values()))
    awaited(inbox, mended, FAULTS[kind], "resolved")
    assert told(inbox, began).keys() == FAULTS[kind].keys()
    assert max(seconds.values()) <= WITHIN
    wait_until_healthy(lab, 120)


def test_faults_that_only_doctor_knew_become_alerts(lab, inbox):
    wait_for_calm(lab)
    began = time.monotonic()
    lab.ssh("node1", "nft -f -", given=LOSSY_CABLE)
    try:
        check_named_everywhere(lab, inbox, ["management-nic/hung"])
        for words in ("lan-port-dead on node3: node3 runs", "node1:eth1 <-> node2:eth2 loses packets"):
            wait_for(words, lambda words=words: any(words in summary for summary in summaries(inbox, began)), 240)
            print(f"{words}: {time.monotonic() - began:.0f} s")
    finally:
        lab.ssh("node1", "nft delete table netdev loss")
    assert len(summaries(inbox, began)) == 2
    wait_for("the resolution", lambda: "known-issue" in changed_alerts(inbox, began, "resolved"), 2 * WITHIN)


def result_after_boot(lab, node):
    return lab.there(node, "true").returncode == 0 and result(lab, node)


def test_a_host_that_is_down_is_one_message_and_another_host_examines(lab, inbox):
    wait_for_calm(lab)
    with without_power(lab, "node1"):
        began = time.monotonic()
        print(awaited(inbox, began, ["host-down"]))
        wait_for("the next examiner", lambda: result(lab, "node3").examiner == "node2", 240)
        assert list(result(lab, "node3").unreachable) == ["node1"]
        wait_for("a heartbeat", lambda: heartbeats(inbox, began), 120)
        taken_over(lab, "node1")
    wait_for("a result on node1", lambda: (found := result_after_boot(lab, "node1")) and not found.unreachable, 240)
    restored(lab, "node1")
    wait_for_calm(lab)
    mails = [one.body["Subject"] for one in inbox.received if one.path == "mail" and one.at > began]
    assert mails == ["triangle: node1 does not answer", "triangle: Resolved: node1 does not answer"]
    text = next(one.body["text"] for one in inbox.received if one.path == "/hook" and one.at > began)
    assert ("Affected instances: on-node1, web\n" in text, "its address is 172.31.0.11)" in text) == (True, True), text


def test_reboots_are_no_message(lab, inbox):
    began = time.monotonic()
    for left in reversed(range(int(os.environ.get("MESHCTL_ROUNDS", "1")))):
        assert len(reboot(lab)["rebooted"]) == 3
        if left % 4 == 0:  # which takes two minutes
            wait_for_calm(lab)
            assert not [node for node in NODES if query(lab, STALE, node)]
        assert not told(inbox, began)
        print(f"{left} rounds left", flush=True)


def test_a_second_bootstrap_changes_nothing_unless_an_examiner_is_missing(lab, inbox):
    wait_for("a healthy cluster", lambda: result(lab, "node2").verdict == "healthy", 600)
    assert lab.bootstrap()["changed"] == 0
    for node in NODES:
        lab.ssh(node, f"systemctl stop {UNIT} && touch -d -1hour {FILE} /etc/systemd/system/{UNIT}")
    assert "examination-overdue" in notes(lab)
    for node in NODES:
        lab.ssh(node, f"rm {FILE} /etc/systemd/system/{UNIT}")
    assert "examiner-missing" in notes(lab)
    assert lab.bootstrap()["changed"] > 0
    next_result(lab)


def test_an_examination_does_not_start_a_stopped_incus(lab, inbox):
    lab.ssh("node3", "incus delete -f on-node3")
    lab.ssh("node3", "systemctl kill --kill-who=main -s KILL incus; systemctl stop incus.service")
    try:
        next_result(lab)
        assert next_result(lab).layers["incus"].nodes["node3"].state == "broken"
        assert lab.there("node3", "systemctl is-active incus.service").returncode
    finally:
        lab.ssh("node3", "systemctl start incus.service")


def test_a_nearly_full_disk_of_an_instance_is_a_note_and_an_alert(lab, inbox):
    began = time.monotonic()
    launch_containers(lab, filled="--target node1 -d root,size=200MiB")
    lab.ssh(
        "node1",
        "! dd if=/dev/zero of=$(echo /var/lib/incus/storage-pools/*/containers/filled)/rootfs/fill bs=1M count=300",
    )
    summary = "a file system of the instance filled is nearly full"
    wait_for("the alert", lambda: summary in summaries(inbox, began), 300)
    assert "instance-disk-full" in notes(lab)
    lab.ssh("node1", "incus delete -f filled")


@pytest.fixture(scope="module")
def idle_since(lab, inbox):
    """Delete the instances, which would raise alerts of their own. Return a time at which no alert is active."""
    delete_all(lab)
    wait_for_calm(lab)
    return time.monotonic()


@pytest.mark.usefixtures("idle_since")
@pytest.mark.parametrize("cells", CELLS_IN_TURN, ids=",".join)
def test_doctor_the_page_and_the_alert_name_the_same_part(lab, inbox, cells):
    check_named_everywhere(lab, inbox, cells)


def test_each_of_those_faults_has_sent_one_alert_and_its_resolution(lab, inbox, idle_since):
    expected = sorted(NAMED_PARTS[cell].alert for cells in CELLS_IN_TURN for cell in cells)
    wait_for_calm(lab)
    wait_for("all resolutions", lambda: changed_alerts(inbox, idle_since, "resolved"), 60, accept=expected.__eq__)
    assert changed_alerts(inbox, idle_since, "firing") == expected


def test_without_the_section_nothing_is_left(lab, inbox):
    wait_for_calm(lab)
    began = time.monotonic()
    lab.ok("bootstrap", TRIANGLE, "--yes")
    lab.ssh("node2", "! ss -Hltn | grep :948 && ! ls -d /var/lib/meshctl-* && ! ls /usr/local/lib/meshctl/monitoring")
    assert not told(inbox, began)
