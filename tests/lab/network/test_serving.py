"""A host has a gateway and backends only while it can serve. `make bench BENCH=outages` times the same events.

The tests run in order on one cluster of hosts like PCs, and assert nothing that depends on the machine's speed.
"""

import os
import time
from contextlib import contextmanager
from datetime import UTC, datetime

import pytest

from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.guests import instances, until, wait_for
from tests.lab.network import faults
from tests.lab.network.balancers import active_backends, priorities
from tests.lab.network.web_service import (
    BACKENDS,
    BALANCER,
    CHECKED_BALANCER,
    arrange_around_gateway,
    client_of,
    guest_processes,
    lost_commits,
    running_service,
    wait_for_service,
)
from tests.lab.steps import NODES, hardware, others

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

CONNECTED = "ip -o link show master lan | grep -q incusovn"
SHARING = """set -e
incus storage volume create remote shared size=64MiB
for name in reader writer idle; do
    incus create -q small $name --target {host} </dev/null
    incus storage volume attach remote shared $name srv /srv </dev/null
done
incus start reader writer </dev/null
incus exec writer -- sh -c 'echo kept >/srv/file && busybox sync /srv/file' </dev/null
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    yield from running_service(f"serving{os.getpid()}", tmp_path_factory.mktemp("serving"))


@pytest.fixture(scope="module")
def gateway(lab):
    return arrange_around_gateway(lab)


@pytest.fixture(scope="module")
def declared_priorities(lab):
    return priorities(lab, "node1", BALANCER)


@pytest.fixture(scope="module")
def client(lab, gateway, declared_priorities):
    assert all(declared_priorities[node] for node in (gateway, *others(gateway)))
    with client_of(lab) as found:
        yield found


@pytest.fixture(scope="module")
def periods():
    """Return the start and the end of each outage, by the words that `why` must use for it."""
    return {}


@contextmanager
def recorded(periods, *phrases):
    began = datetime.now(UTC)
    yield
    periods |= dict.fromkeys(phrases, (began, datetime.now(UTC)))


def test_a_health_check_is_bootstrapped_with_its_guests(lab):
    assert lab.ssh("node1", f"incus network load-balancer get shop {CHECKED_BALANCER} healthcheck") == "true\n"
    assert lab.bootstrap()["changed"] == 0


def test_a_lost_host_has_no_backend_although_its_guest_is_not_restarted(lab, gateway, client, periods):
    lab.ssh("node1", "sh -s", given=SHARING.format(host=gateway))
    for node in others(gateway):  # The healing agents stay stopped until the host has returned.
        lab.ssh(node, "systemctl stop meshctl-healing")
    asked = others(gateway)[0]
    with recorded(periods, f"away from {gateway}", f"sent new connections to {BACKENDS['web1']}"):
        hardware(lab, "power-off", gateway)
        wait_for("the withdrawal of web2", lambda: active_backends(lab, asked, BALANCER) == {BACKENDS["web1"]}, 120)
        wait_for("only answers of web1", lambda: client.answers("balancer"), 120, accept={"web1"}.__eq__)
        wait_for("the priority 0", lambda: priorities(lab, asked, BALANCER)[gateway] == 0, 120)


def test_the_backend_returns_when_healing_has_started_its_guest(lab, gateway, client):
    for node in others(gateway):
        lab.ssh(node, "systemctl start meshctl-healing")
    wait_for_service(client)
    assert instances(lab, others(gateway)[0])["web2"][0] != gateway


def test_guests_that_share_a_volume_are_healed_together(lab, gateway):
    asked = others(gateway)[0]
    until(lab, asked, "incus exec reader -- busybox grep -x kept /srv/file", 120)
    found = instances(lab, asked)
    assert (found["reader"][0], found["idle"]) == (found["writer"][0], (found["writer"][0], "STOPPED"))
    until(lab, asked, "incus exec writer -- busybox test -e /srv/file", 120)


def test_a_returning_host_is_no_gateway_without_its_uplink(lab, gateway, client, declared_priorities):
    hardware(lab, "power-on", gateway)
    until(lab, gateway, "ovs-vsctl list-ports br-int | grep -q ovn-", 120)
    checks, deadline = 0, time.monotonic() + 600
    while True:
        priority = priorities(lab, others(gateway)[0], BALANCER)[gateway]
        if lab.there(gateway, CONNECTED).returncode == 0:
            break
        # Incus raises the priority a moment before it connects the uplink.
        assert priority == 0 or lab.there(gateway, f"sleep 5; {CONNECTED}").returncode == 0
        assert time.monotonic() < deadline
        checks += 1
        time.sleep(1)
    assert checks > 0
    wait_for("the old priorities", lambda: priorities(lab, gateway, BALANCER), 120, accept=declared_priorities.__eq__)
    wait_for_service(client)


def test_maintenance_withdraws_a_guest_and_leaves_nothing_behind(lab, client):
    until(lab, "node1", "! incus cluster list -f csv | grep -q EVACUATED", 300)
    lab.ssh("node1", "incus delete -f reader writer idle")
    wait_until_healthy(lab, 600)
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


def test_a_guest_leaves_a_host_whose_lan_cable_has_failed(lab, client, periods):
    before = guest_processes(lab)
    host = before["intranet"][0]
    with recorded(periods, "intranet was cut off on"), faults.lan_cable_pulled(lab, host):
        until(lab, others(host)[0], f"incus list -f csv -c Ls intranet | grep -v {host} | grep RUNNING", 300)
        wait_for("the LAN guest", lambda: client.answers("LAN guest") == {"intranet"}, 120)
    wait_for_service(client)
    assert {name for name, process in guest_processes(lab).items() if process != before[name]} == {"intranet"}


def test_guests_leave_a_host_whose_open_vswitch_cannot_start(lab, client, periods):
    found = instances(lab)
    host, asked = found["single"][0], others(found["single"][0])[0]
    (backend,) = (name for name in BACKENDS if found[name][0] == host)
    deadline = time.monotonic() + 500
    with recorded(periods, "ovs-vswitchd"), faults.switch_daemon_broken(lab, host):
        wait_for("the outage", lambda: client.answers("forward") == {""}, 60)
        wait_for("the withdrawal", lambda: BACKENDS[backend] not in active_backends(lab, asked, BALANCER), 60)
        # The broken host must never add its backend again, so sample the load balancer until the guest leaves.
        while True:
            active = active_backends(lab, asked, BALANCER)
            if instances(lab, asked)[backend] != found[backend]:
                break
            assert BACKENDS[backend] not in active
            assert time.monotonic() < deadline
            time.sleep(1)
        wait_for_service(client)
        assert instances(lab)["single"][0] != host
    wait_until_healthy(lab, 600)


def test_a_switch_that_reboots_restarts_no_guest(lab, client, periods):
    before = guest_processes(lab)
    with recorded(periods, "off from the network"):
        faults.reboot_switch(lab, 100)
    wait_for_service(client)
    wait_until_healthy(lab, 600)
    assert guest_processes(lab) == before
    for node in NODES:
        assert "has cut its instances on Ceph off" in lab.ssh(node, "journalctl -b -o cat -u meshctl-healing")
        lab.ssh(node, "test ! -e /run/meshctl-silenced")


def test_no_acknowledged_commit_is_lost(lab, client):
    assert lost_commits(lab, client) == set()


def test_why_names_each_outage_at_its_time(lab, periods):
    incidents = lab.report("why", lab.topology)["incidents"]
    entries = [entry for incident in incidents for entry in (incident["cause"], *incident["consequences"])]
    assert len(periods) == 5
    for phrase, (began, ended) in periods.items():
        times = [datetime.fromisoformat(entry["at"]) for entry in entries if phrase in entry["text"]]
        assert any(began <= at <= ended for at in times), (phrase, began, ended, times)
