"""A host has a gateway and backends only while it can serve. `make bench BENCH=outages` times the same events.

The tests run in order on one cluster of hosts like PCs, and assert nothing that depends on the machine's speed.
"""

import os
import time

import pytest

from tests.lab.guests import instances, until, wait_for
from tests.lab.network.web_service import (
    BACKENDS,
    active_backends,
    arrange_around_gateway,
    client_of,
    priorities,
    running_service,
    wait_for_service,
)
from tests.lab.steps import NODES, hardware, others

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

CONNECTED = "ip -o link show master lan | grep -q incusovn"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    yield from running_service(f"serving{os.getpid()}", tmp_path_factory.mktemp("serving"))


@pytest.fixture(scope="module")
def gateway(lab):
    return arrange_around_gateway(lab)


@pytest.fixture(scope="module")
def declared_priorities(lab):
    return priorities(lab, "node1")


@pytest.fixture(scope="module")
def client(lab, gateway, declared_priorities):
    assert all(declared_priorities[node] for node in (gateway, *others(gateway)))
    with client_of(lab) as found:
        yield found


def test_a_lost_host_has_no_backend_although_its_guest_is_not_restarted(lab, gateway, client):
    for node in others(gateway):  # The healing agents stay stopped until the host has returned.
        lab.ssh(node, "systemctl stop meshctl-healing")
    hardware(lab, "power-off", gateway)
    asked = others(gateway)[0]
    wait_for("the withdrawal of web2", lambda: active_backends(lab, asked), 120, accept={"web1"}.__eq__)
    wait_for("only answers of web1", lambda: client.answers("balancer"), 120, accept={"web1"}.__eq__)
    wait_for("the priority 0", lambda: priorities(lab, asked)[gateway] == 0, 120)


def test_the_backend_returns_when_healing_has_started_its_guest(lab, gateway, client):
    for node in others(gateway):
        lab.ssh(node, "systemctl start meshctl-healing")
    wait_for_service(client)
    assert instances(lab, others(gateway)[0])["web2"][0] != gateway


def test_a_returning_host_is_no_gateway_without_its_uplink(lab, gateway, client, declared_priorities):
    hardware(lab, "power-on", gateway)
    until(lab, gateway, "ovs-vsctl list-ports br-int | grep -q ovn-", 120)
    checks, deadline = 0, time.monotonic() + 600
    while True:
        priority = priorities(lab, others(gateway)[0])[gateway]
        if lab.there(gateway, CONNECTED).returncode == 0:
            break
        # Incus raises the priority a moment before it connects the uplink.
        assert priority == 0 or lab.there(gateway, f"sleep 5; {CONNECTED}").returncode == 0
        assert time.monotonic() < deadline
        checks += 1
        time.sleep(1)
    assert checks > 0
    wait_for("the old priorities", lambda: priorities(lab, gateway), 120, accept=declared_priorities.__eq__)
    wait_for_service(client)


def test_maintenance_withdraws_a_guest_and_leaves_nothing_behind(lab, client):
    until(lab, "node1", "! incus cluster list -f csv | grep -q EVACUATED", 300)
    host = instances(lab)["web2"][0]
    lab.ok("evacuate", lab.topology, host, "--yes", timeout=900)
    wait_for_service(client)
    lines = lab.ssh(host, "journalctl -b -o cat -u meshctl-gateway-watch")
    assert f"sends new connections to {BACKENDS['web1']}:80\n" in lines
    lab.ok("restore", lab.topology, host, "--yes", timeout=900)
    wait_for_service(client)
    for node in NODES:
        assert lab.ssh(node, "find /run/meshctl-gateway-watch -name 'leaving-*'") == ""
    assert "meshctl" not in lab.ssh(host, "ovn-nbctl --no-leader-only list Load_Balancer")
