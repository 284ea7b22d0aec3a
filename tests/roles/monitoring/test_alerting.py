"""Rules, secrets and messages, as far as they need no Prometheus."""

import json
import re
from contextlib import closing
from dataclasses import replace
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import yaml

from meshctl.agent.exporter.messages import truncate_text
from meshctl.agent.exporter.network import adjacent_nics
from meshctl.agent.exporter.sample import sample
from meshctl.agent.exporter.server import HEARTBEAT_FAILURE, Exporter
from meshctl.agent.system import System
from meshctl.contract.consequences import CAUSES, SELF_CONTAINED
from meshctl.errors import RefusedError
from meshctl.roles.monitoring import files, rules
from meshctl.roles.monitoring.role import MonitoringRole
from meshctl.services.apt.distributions import MONITORING
from meshctl.topology.monitoring import Mail, Monitoring
from tests.clusters import cluster_of
from tests.fakes.inbox import Inbox
from tests.fakes.system import SimulatedSystem
from tests.roles import golden

ALERT = {"status": "firing", "labels": {"cluster": "c"}, "annotations": {"summary": "S", "risk": "R", "fix": "F"}}
TOLD = {"status": "firing", "commonLabels": {"trial": "7", "severity": "critical"}, "alerts": [ALERT]}
TEXT = "S\nRisk: R\nWhat to do: F"


def monitored(name, **section):
    return replace(golden.topology(name), monitoring=Monitoring(**section))


def serving(channels, token):
    return Exporter(System(), {"address": "127.0.0.1", "port": 0, "channels": channels}, dict.fromkeys(channels, token))


def test_the_texts_of_an_alert_use_only_the_labels_of_its_summary():
    for one in rules.alerts(monitored("triangle")).values():
        assert all(label in one["summary"] for label in re.findall(r"<\w+>", one["risk"] + one["fix"]))
        assert "`meshctl why TOPOLOGY`" in one["fix"]


def test_only_critical_alerts_about_hosts_and_ceph_suppress_the_one_about_stalled_writes():
    alerts = rules.alerts(monitored("triangle"))
    (causes,) = CAUSES["writes-stalled"]
    for cause in causes.alerts:
        assert alerts[cause]["critical"]
        assert "instance" not in alerts[cause]["summary"]


def test_the_causes_and_their_consequences_are_alerts():
    alerts = rules.alerts(monitored("triangle"))
    causes = {name for listed in CAUSES.values() for one in listed for name in one.alerts}
    assert {*CAUSES, *causes, *SELF_CONTAINED} <= alerts.keys()


def test_no_alert_about_an_instance_holds_back_a_failed_check():
    assert {name for name in rules.alerts(monitored("triangle")) if "instance" in name} <= SELF_CONTAINED


def test_no_alert_about_one_instance_has_a_host_by_which_it_could_suppress_another():
    summaries = [one["summary"] for one in rules.alerts(monitored("triangle")).values()]
    about_instances = [one for one in summaries if re.search("instance <(name|part)>", one)]
    assert about_instances
    assert not [one for one in about_instances if "<host>" in one]


@pytest.mark.parametrize(
    ("name", "counts"), [("five", [4, 4, 4, 2, 2]), ("ipv6-only", [4] * 3), ("homelab-single", [4])]
)
def test_three_hosts_watch(name, counts):
    mesh = monitored(name)
    assert [len(files.services(mesh, node)) for node in mesh.nodes] == counts


@pytest.mark.parametrize("content", [None, b"", b"one\ntwo", "s3cret".encode("utf-16")])
async def test_a_secret_that_is_none_is_refused_before_any_change(content, tmp_path):
    if content is not None:
        (tmp_path / "token").write_bytes(content)
    cluster = cluster_of(monitored("triangle", ntfy={"url": "https://a.example/b", "secret": f"{tmp_path}/token"}))
    with pytest.raises(RefusedError, match=r"monitoring\.ntfy\.secret: .*/token"):
        await MonitoringRole(cluster.topology).apply(cluster.topology.nodes[0], cluster.leader, cluster)
    assert not cluster.leader.written


def test_each_channel_gets_the_message_in_its_own_form():
    with Inbox("127.0.0.1") as inbox:
        channels = {
            "mail": Mail(to="a@example.net", server="127.0.0.1", port=inbox.smtp[1], tls="none").model_dump(
                mode="json"
            ),
            "ntfy": {"url": f"{inbox.url}/topic"},
            "matrix": {"url": inbox.url, "room": "!r:example.net"},
            "webhook": {"url": f"{inbox.url}/hook"},
        }
        with serving(channels, "s3cret") as server:
            assert [server.send(kind, TOLD) for kind in channels] == [""] * 4
            channels["mail"]["tls"] = "starttls"
            assert "STARTTLS" in server.send("mail", TOLD)  # and no password without it
    mail, ntfy, matrix, hook = inbox.received
    assert {one.secret for one in inbox.received} == {"s3cret"}
    assert (mail.body["Subject"], mail.body.get_content().splitlines()) == ("c: S", TEXT.splitlines())
    assert (ntfy.path, ntfy.body) == ("/", {"topic": "topic", "title": "c: S", "message": TEXT, "priority": 4})
    assert matrix.path.startswith("/_matrix/client/v3/rooms/%21r%3Aexample.net/send/m.room.message/")
    assert matrix.body["body"] == hook.body["text"] == f"c: {TEXT}"


def test_a_heartbeat_is_a_request_without_a_body():
    with Inbox("127.0.0.1") as inbox, serving({"heartbeat": {"url": f"{inbox.url}/push/7?status=up"}}, "s") as server:
        assert server.send("heartbeat", {"status": "firing", "commonLabels": {}, "alerts": []}) == ""
    assert [one[1:] for one in inbox.received] == [("/push/7?status=up", "s", None)]


@pytest.mark.parametrize(
    ("status", "active", "answer"),
    [
        ("firing", ["a", "b"], 200),
        ("firing", ["b"], 409),
        ("resolved", [], 200),
        ("resolved", ["a"], 409),
        ("firing", None, 200),
    ],
)
def test_an_alert_that_has_ended_or_returned_meanwhile_is_not_sent(status, active, answer):
    notification = {"status": status, "commonLabels": {}, "alerts": [{**ALERT, "status": status, "fingerprint": "a"}]}
    with Inbox("127.0.0.1") as inbox, Inbox("127.0.0.1") as alertmanager:
        if active is not None:
            alertmanager.pages["/api/v2/alerts"] = json.dumps([{"fingerprint": name} for name in active])
        with serving({"webhook": {"url": inbox.url}}, "") as server:
            server.settings["alertmanager"] = urlsplit(alertmanager.url).port
            with closing(HTTPConnection(*server.server_address)) as connection:
                connection.request("POST", "/send/webhook", json.dumps(notification))
                server.handle_request()
                with connection.getresponse() as response:
                    assert response.status == answer
    assert len(inbox.received) == (answer == 200)


def test_a_failed_heartbeat_is_forgotten_when_other_hosts_send_it():
    system = SimulatedSystem()
    settings = {"address": "127.0.0.1", "port": 0, "channels": {"heartbeat": {}}}
    with Inbox("127.0.0.1") as inbox:
        closed = inbox.url
    with Exporter(system, settings, {"heartbeat.url": closed}) as server:
        assert server.send("heartbeat", {"commonLabels": {}})
        assert 'meshctl_message_failed{channel="heartbeat"} 1.0' in server.metrics()
        system.sleep(HEARTBEAT_FAILURE + 1)
        assert "meshctl_message_failed" not in server.metrics()


def test_the_heartbeat_is_not_in_the_group_of_rules_that_zabbix_reads():
    topology = monitored("triangle", heartbeat={"url": "https://a.example/T0KEN"})
    rendered = MonitoringRole(topology).render(topology.nodes[0])
    first, second = yaml.safe_load(rendered[f"{files.FOLDER}/prometheus/rules.yaml"].content)["groups"]
    assert "heartbeat" not in [rule.get("alert") for rule in first["rules"]]
    assert (second["rules"][0]["alert"], first["name"] < second["name"]) == ("heartbeat", True)
    assert not [path for path, file in rendered.items() if b"T0KEN" in file.content]


def test_a_dead_cable_changes_the_signals_but_a_new_figure_does_not():
    def links(_settings, _system):
        return [sample("link_up", values["link"], cable="c"), sample("ceph_used_bytes", values["bytes"])]

    signals = []
    with Exporter(SimulatedSystem(), {"address": "127.0.0.1", "port": 0}, {}) as server:
        for values in ({"link": 1, "bytes": 5}, {"link": 1, "bytes": 6}, {"link": 0, "bytes": 6}):  # noqa: B007  (`links` reads them)
            server.collect(links)
            signals.append(server.signals())
    assert signals[0] == signals[1] != signals[2]


def test_what_fails_is_a_metric():
    def frr(_settings, _daemons):
        yield "half 1\n"
        raise KeyError

    with Inbox("127.0.0.1") as inbox, serving({"webhook": {"url": inbox.url}}, "wrong") as server:
        server.send("webhook", TOLD)
        server.collect(frr)
    assert server.trials == {"webhook": ("7", "HTTP Error 401: Unauthorized")}
    wanted = ['meshctl_message_failed{channel="webhook"} 1.0', 'meshctl_answers{subject="frr"} 0.0']
    assert set(wanted) <= set(server.metrics().splitlines())


@pytest.mark.parametrize("name", ["neighbors", "openfabric-neighbors"])
def test_adjacencies_are_found_in_what_frr_says(name):
    told = (Path(__file__).parents[1] / f"frr/data/{name}.json").read_text()
    assert sorted(adjacent_nics(json.loads(told))) == ["eth1", "eth2"]
    assert not list(adjacent_nics(json.loads(told.replace('"Full', '"Init').replace('"Up', '"Init'))))


async def test_addresses_are_in_no_file_that_plan_shows(tmp_path):
    (tmp_path / "hook").write_text("https://a.example/hooks/T0KEN?key=1\n")
    mesh = monitored("triangle", ntfy={"url": "https://a.example/T0PIC"}, webhook={"url_file": f"{tmp_path}/hook"})
    cluster = cluster_of(mesh)
    cluster.leader.on("dpkg-query *", "".join(f"{one}\tinstalled\tok\n" for one in MONITORING))
    cluster.leader.on("systemctl *").on("sh -c *")
    await MonitoringRole(mesh).apply(mesh.nodes[0], cluster.leader, cluster)
    holders = [
        file for file in cluster.leader.files.values() if b"T0KEN?key=1" in file.content or b"T0PIC" in file.content
    ]
    assert [(file.secret, file.content.count(b"T0")) for file in holders] == [(True, 2)]


def test_a_message_about_many_disks_fits_ntfy():
    text = truncate_text("\n\n".join(f"osd.{number} is down{'.' * 250}" for number in range(24)))
    assert (len(text.encode()) < 4096, text.count("is down"), text[-13:]) == (True, 14, "… and 10 more")
    assert truncate_text(TEXT) == TEXT


@pytest.mark.parametrize(
    ("mountpoint", "fstype", "is_kept"), [("/", "0x5346", True), ("/mnt/data", "ext4", True), ("/run", "tmpfs", False)]
)
def test_prometheus_keeps_the_file_systems_that_the_page_shows(mountpoint, fstype, is_kept):
    (job,) = [one for one in files._jobs(monitored("triangle")) if one["job_name"] == "incus"]
    (rule,) = job["metric_relabel_configs"]
    labels = {"__name__": "incus_filesystem_size_bytes", "mountpoint": mountpoint, "fstype": fstype}
    assert bool(re.fullmatch(rule["regex"], ";".join(labels[name] for name in rule["source_labels"]))) == is_kept
