"""The report on the network between test containers."""

import json
from dataclasses import replace
from ipaddress import ip_address

import pytest

from meshctl.certify.facts import Measured, OverlayWay, Throughput
from meshctl.certify.overlay import measure_overlay
from meshctl.certify.parse import cpu_seconds
from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from tests.clusters import cluster_of
from tests.unit.certify.measurements import TRIANGLE, reports

WORKING = OverlayWay("node1", "node2", Throughput(1000), 0.5)
DEAD = OverlayWay("node2", "node3", Throughput(None, missing="unable to connect to server"), 0.1)


def test_the_throughput_and_its_cost_are_reported():
    text, document, html = reports(Measured(TRIANGLE, overlay=(WORKING,)))
    assert text.startswith("triangle: overlay certified\n")
    assert text.endswith("node1 → node2  1000 Mbit/s, 250 MB per CPU second")
    assert document["overlay"][0]["bytes_per_cpu_second"] == 250_000_000
    assert "<td>1000 Mbit/s, 250 MB per CPU second</td>" in html


def test_containers_that_cannot_reach_each_other_fail():
    text, document, _ = reports(Measured(TRIANGLE, overlay=(WORKING, DEAD)))
    assert "node2 → node3  not measured: unable to connect to server" in text
    assert not document["ok"]


def test_a_peer_that_does_not_answer_is_not_blamed_on_the_cluster():
    text, document, _ = reports(Measured(TRIANGLE, overlay=(replace(DEAD, target="192.0.2.7", to_peer=True),)))
    assert "Run `iperf3 --server` on 192.0.2.7" in text
    assert not document["ok"]


async def test_a_peer_of_another_address_family_is_refused_before_anything_starts():
    hosts = {node.name: FakeHost(node.name) for node in TRIANGLE.nodes}
    hosts["node1"].on("incus query *", stdout=json.dumps({"config": {"ipv4.address": "10.20.0.1/24"}}))
    with pytest.raises(RefusedError, match="use IPv4, and cannot reach 2001:db8::7"):
        await measure_overlay(cluster_of(TRIANGLE, hosts), print, ip_address("2001:db8::7"))
    assert hosts["node1"].ran == []


def test_idle_and_waiting_cpus_are_not_busy():
    assert cpu_seconds("cpu  100 20 30 9000 700 4 46 5 0 0\n100\n") == 2


async def test_a_single_host_is_refused_before_anything_starts():
    host = FakeHost("node1")
    with pytest.raises(RefusedError, match="only one host runs instances"):
        await measure_overlay(cluster_of(replace(TRIANGLE, nodes=TRIANGLE.nodes[:1]), {"node1": host}), print)
    assert host.ran == []
