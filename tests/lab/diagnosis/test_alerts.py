"""Faults that are made on purpose become messages; a healthy cluster is silent. MESHCTL_ROUNDS: rolling reboots."""

import json
import os
import time
from pathlib import Path

import pytest

from meshctl.lab.hosts.cgroups import host_cgroup
from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in
from meshctl.roles.monitoring.files import SERVICES, unit
from tests.fakes.inbox import Inbox
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.diagnosis.messages import WITHIN, awaited, query, told, wait_for_calm
from tests.lab.guests import launch_containers
from tests.lab.healing.outages import NODES, restored, taken_over, without_power
from tests.lab.maintenance.reboots import reboot

pytestmark = [pytest.mark.lab, pytest.mark.long]

HERE = "172.31.0.254"
SECTION = f"""
monitoring:
  mail: {{to: me@example.net, server: {HERE}, port: 25, tls: none, secret: token}}
  ntfy: {{url: "http://{HERE}/topic", secret: token}}
  matrix: {{url: "http://{HERE}", room: "!room:example.net", secret: token}}
  webhook: {{url_file: hook}}
  prometheus: http://{HERE}/api/v1/write
"""
SLOW_MAIL = 6
"""The seconds before the mail server greets. The next host must not send the same mail meanwhile."""
STALE = "time() - timestamp(meshctl_ceph_placement_groups) > 90"
"""What a Prometheus saw before its host went down."""
OSPF = "vtysh -c configure -c '{}' -c '{}'"
AVOID = "max-metric router-lsa administrative"


def stopped(name):
    return f"systemctl stop {name}", f"systemctl start {name}"


def configured(where, line):
    return OSPF.format(where, line), OSPF.format(where, f"no {line}")


FAULTS = {
    "settings": {
        "flag-left-behind": ("ceph osd set noout", "ceph osd unset noout"),
        "full-osd": ("ceph osd set-nearfull-ratio 0.0001", "ceph osd set-nearfull-ratio 0.85"),
        "traffic-kept-away": configured("router ospf", AVOID),
        "no-adjacency": configured("interface eth1", "ip ospf passive"),
        "healing-stopped": stopped("meshctl-healing"),
    },
    "daemons": {
        "cable-down": ("ip link set eth1 down", "ip link set eth1 up"),
        "osd-down": stopped("ceph-osd.target"),
        "monitor-down": stopped("ceph-mon.target"),
        "daemon-silent": stopped("ovn-ovsdb-server-nb"),
    },
    "stalls": {
        "unequal-mtu": ("ip link set eth1 mtu 1400", "ip link set eth1 mtu 1500"),
        "paused-ceph": ("ceph osd pause", "ceph osd unpause"),
    },
}
"""Some at a time, on node3: what makes each, and what mends it."""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("alerts") / "my.yaml"
    topology.write_text((ROOT / TRIANGLE).read_text() + SECTION)
    topology.with_name("token").write_text("s3cret\n")
    topology.with_name("hook").write_text(f"http://{HERE}/hook\n")
    yield from running_lab(f"alert{os.getpid()}", topology=str(topology))


@pytest.fixture(scope="module")
def inbox(lab):
    with call_in(lab_namespace(lab.name), lambda: Inbox(HERE, (80, 25), SLOW_MAIL)) as made:
        assert lab.bootstrap()["ok"]
        launch_containers(lab, **{f"on-{node}": f"--target {node}" for node in NODES})
        yield made


def test_a_test_message_leaves_every_host_by_every_channel(lab, inbox):
    assert lab.bootstrap()["changed"] == 0
    assert len(lab.report("alerts", "test", lab.topology)["messages"]) == 12
    assert [one.secret for one in inbox.received].count("s3cret") == 9
    assert lab.there("node1", "systemctl is-enabled prometheus prometheus-node-exporter").stdout.count("disabled") == 2


def test_a_healthy_cluster_is_watched_cheaply(lab, inbox):
    groups = [host_cgroup(lab.name, "node2") / "payload/system.slice" / unit(name) for name in SERVICES[:4]]
    wait_for_calm(lab)
    before = [int((one / "cpu.stat").read_text().split()[1]) for one in groups]
    time.sleep(60)  # the time that is measured
    after = [int((one / "cpu.stat").read_text().split()[1]) for one in groups]
    pages = [Path("/proc", (one / "cgroup.procs").read_text().split()[0], "statm").read_text() for one in groups]
    megabytes = sum(int(one.split()[1]) for one in pages) * os.sysconf("SC_PAGE_SIZE") / 1e6
    print(f"% of a core: {[round((b - a) / 6e5, 2) for a, b in zip(before, after, strict=True)]}, {megabytes:.0f} MB")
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


def test_a_host_that_is_down_is_one_message(lab, inbox):
    launch_containers(lab, web="--target node1")
    wait_for_calm(lab)
    time.sleep(30)  # until the exporter has looked, and Prometheus has asked it
    with without_power(lab, "node1"):
        began = time.monotonic()
        print(awaited(inbox, began, ["host-down"]))
        taken_over(lab, "node1")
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


def test_without_the_section_nothing_is_left(lab, inbox):
    began = time.monotonic()
    lab.ok("bootstrap", TRIANGLE, "--yes")
    lab.ssh("node2", "! ss -Hltn | grep :948 && ! ls -d /var/lib/meshctl-* && ! ls /usr/local/lib/meshctl/monitoring")
    assert not told(inbox, began)
