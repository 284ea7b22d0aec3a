"""Three real Prometheus and Alertmanagers deliver each outage once, send the heartbeat, and obey a silence."""

import os
import subprocess
import time
from contextlib import ExitStack
from dataclasses import replace

import pytest

from meshctl.lab.network.netns import call_in
from meshctl.topology.monitoring import ALERTMANAGER, Monitoring
from tests.fakes.inbox import Inbox
from tests.lab.diagnosis.messages import heartbeats, sent_alerts
from tests.lab.diagnosis.watchers import Watcher, unpack
from tests.lab.guests import wait_for
from tests.roles import golden

pytestmark = [pytest.mark.lab, pytest.mark.long]

NAMESPACE = f"alerts{os.getpid()}"
TOPOLOGY = replace(
    golden.topology("triangle"),
    monitoring=Monitoring(webhook={"url": "http://127.0.0.1/hook"}, heartbeat={"url": "http://127.0.0.1/alive"}),
)
ECHO = 100
"""The seconds within which a duplicate would arrive. Prometheus sends each alert again after a minute."""


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    return unpack(tmp_path_factory.mktemp("programs"), "prometheus", "prometheus-alertmanager")


@pytest.fixture(scope="module")
def inbox():
    subprocess.run(["ip", "netns", "add", NAMESPACE], check=True)
    try:
        subprocess.run(["ip", "-n", NAMESPACE, "link", "set", "lo", "up"], check=True)
        for node in TOPOLOGY.nodes:
            subprocess.run(["ip", "-n", NAMESPACE, "address", "add", str(node.loopback), "dev", "lo"], check=True)
        with call_in(NAMESPACE, lambda: Inbox("127.0.0.1", (80, 25))) as inbox:
            yield inbox
    finally:
        subprocess.run(["ip", "netns", "delete", NAMESPACE], check=True)


@pytest.fixture(scope="module")
def watchers(programs, inbox, tmp_path_factory):
    found = {one.name: Watcher(TOPOLOGY, one, programs, tmp_path_factory.mktemp(one.name)) for one in TOPOLOGY.nodes}
    with ExitStack() as running:
        for watcher in found.values():
            running.callback(watcher.stop)
            call_in(NAMESPACE, watcher.start)
        wait_for("a heartbeat", lambda: heartbeats(inbox, 0), 300)
        yield found


def messages(inbox, since):
    return [f"{alert['labels']['host']} {alert['status']}" for alert in sent_alerts(inbox, since)]


def test_each_outage_sends_one_alert_and_one_resolution(watchers, inbox):
    began = time.monotonic()
    for name in ("node1", "node3"):
        watchers[name].stop()
        wait_for("the alert", lambda name=name: f"{name} firing" in messages(inbox, began), 300)
        time.sleep(25)
        call_in(NAMESPACE, watchers[name].start)
        time.sleep(ECHO)
    print([(round(one.at - began), one.body["text"][:45]) for one in inbox.received if one.body])
    assert messages(inbox, began) == ["node1 firing", "node1 resolved", "node3 firing", "node3 resolved"]


def test_a_silence_on_one_host_holds_on_all_and_leaves_the_heartbeat_alone(watchers, inbox, programs):
    def amtool(node, *arguments):
        url = f"--alertmanager.url=http://{TOPOLOGY.node(node).loopback}:{ALERTMANAGER}"
        argv = ["ip", "netns", "exec", NAMESPACE, programs / "amtool", url, *arguments]
        return subprocess.run(argv, capture_output=True, text=True, check=True).stdout

    silence = amtool("node2", "silence", "add", "alertname=host-down", "--duration=2d", "--comment=ordered").strip()
    wait_for("the silence", lambda: all(silence in amtool(one, "silence", "query") for one in ("node1", "node3")), 300)
    watchers["node2"].stop()
    began = time.monotonic()
    wait_for("the silenced alert", lambda: "host-down" in amtool("node1", "alert", "query", "--silenced"), 300)
    wait_for("two heartbeats", lambda: len(heartbeats(inbox, began)) >= 2, 300)
    assert not messages(inbox, began)
    amtool("node1", "silence", "expire", silence)
    wait_for("the alert", lambda: "node2 firing" in messages(inbox, began), 300)
