"""The hosts examine the cluster by themselves, publish the result, and alert on what only `doctor` finds."""

import json
import os
import time

import pytest

from meshctl.agent.examination import FILE, UNIT
from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in
from meshctl.topology import load
from tests.fakes.inbox import Inbox
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.diagnosis.examiner_cost import cpu_shares
from tests.lab.diagnosis.messages import wait_for_calm
from tests.lab.diagnosis.results import result
from tests.lab.guests import launch_containers, wait_for
from tests.lab.healing.outages import NODES, without_power

pytestmark = [pytest.mark.lab, pytest.mark.long]

HERE = "172.31.0.254"
SECTION = f"""
monitoring:
  webhook: {{url: "http://{HERE}/hook"}}
  heartbeat: {{url: "http://{HERE}/alive"}}
"""
LOSSY_CABLE = "table netdev loss { chain in { type filter hook ingress device eth1 priority -500; %s; }; }\n"
LOSSY_CABLE %= "icmp type echo-request numgen random mod 100 < 20 drop"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("examiner") / "my.yaml"
    topology.write_text((ROOT / TRIANGLE).read_text() + SECTION)
    yield from running_lab(f"exam{os.getpid()}", topology=str(topology))


@pytest.fixture(scope="module")
def inbox(lab):
    with call_in(lab_namespace(lab.name), lambda: Inbox(HERE, (80, 25))) as inbox:
        assert lab.bootstrap()["ok"]
        yield inbox


def next_result(lab, node="node2"):
    before = result(lab, node)
    return wait_for("a new result", lambda: (found := result(lab, node)) != before and found, 240)


def notes(lab):
    return [note["issue"] for note in json.loads(lab.call("--output", "json", "doctor", lab.topology).stdout)["notes"]]


def alerts(inbox, since, status="firing"):
    hooks = [one.body for one in inbox.received if one.path == "/hook" and one.at > since]
    return [alert["annotations"]["summary"] for hook in hooks for alert in hook["alerts"] if alert["status"] == status]


def test_every_host_has_the_result_from_which_the_page_is_rendered(lab, inbox):
    wait_for("the first result", lambda: all(result(lab, node) for node in NODES), 180)
    found = result(lab, "node3")
    assert (found.examiner, found.verdict, found.faults) == ("node1", "healthy", ())
    assert "triangle is healthy" in found.page(load(lab.topology))


def test_examining_costs_a_host_at_most_three_percent_of_a_core(lab, inbox):
    shares = cpu_shares(lab)
    print(f"% of a core: {shares}")
    assert not alerts(inbox, 0)
    assert sum(shares) / len(shares) <= 3


def test_faults_that_only_doctor_knew_become_alerts(lab, inbox):
    wait_for_calm(lab)
    began = time.monotonic()
    lab.ssh("node1", "nft -f -", given=LOSSY_CABLE)
    lab.ssh("node3", "systemd-run -q sh -c 'sleep 1; ip link set eth0 down'")
    try:
        for words in ("lan-port-dead on node3: node3 runs", "node1:eth1 <-> node2:eth2 loses packets"):
            wait_for(words, lambda words=words: any(words in summary for summary in alerts(inbox, began)), 240)
            print(f"{words}: {time.monotonic() - began:.0f} s")
    finally:
        lab.ssh("node1", "nft delete table netdev loss")
        lab.ssh("node1", "ssh -F /usr/local/lib/meshctl/timers/ssh_config node3 ip link set eth0 up")
    assert len(alerts(inbox, began)) == 2


def test_another_host_takes_over_and_the_heartbeat_goes_on(lab, inbox):
    with without_power(lab, "node1"):
        began = time.monotonic()
        wait_for("the takeover", lambda: result(lab, "node3").examiner == "node2", 240)
        print(f"node2 has published a result {time.monotonic() - began:.0f} s after the loss of node1")
        assert list(result(lab, "node3").unreachable) == ["node1"]
        wait_for("a heartbeat", lambda: [one for one in inbox.received if one.path == "/alive" and one.at > began], 120)
    wait_for("a result on node1", lambda: (found := result_after_boot(lab, "node1")) and not found.unreachable, 240)


def result_after_boot(lab, node):
    return lab.there(node, "true").returncode == 0 and result(lab, node)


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
    lab.ssh("node3", "systemctl kill --kill-who=main -s KILL incus; systemctl stop incus.service")
    try:
        next_result(lab)
        assert next_result(lab).layers["incus"].nodes["node3"].state == "broken"
        assert lab.there("node3", "systemctl is-active incus.service").returncode
    finally:
        lab.ssh("node3", "systemctl start incus.service")


def test_a_nearly_full_disk_of_an_instance_is_a_note_and_an_alert(lab, inbox):
    began = time.monotonic()
    launch_containers(lab, web="--target node1 -d root,size=200MiB")
    lab.ssh(
        "node1",
        "! dd if=/dev/zero of=$(echo /var/lib/incus/storage-pools/*/containers/web)/rootfs/fill bs=1M count=300",
    )
    summary = "a file system of the instance web is nearly full"
    wait_for("the alert", lambda: summary in alerts(inbox, began), 300)
    assert "instance-disk-full" in notes(lab)
