"""A proxy in the hosts' environment serves image downloads, and never the requests between members."""

import os
import subprocess
import sys
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

import pytest

from meshctl.contract.condition import State
from meshctl.host.fake import FakeHost
from meshctl.roles.incus import forwarding, proxy
from meshctl.roles.incus.status import Shared, assess_condition
from meshctl.services.incus import Member
from tests.fakes import incus as incusworld
from tests.fakes.incus_runs import bootstrap, verify
from tests.roles.incus.member_daemons import DAEMONS, NAMES

RESTART = "systemctl restart incus.service"
PROXY = "http://me:secret@192.0.2.8:3128"
ONLINE = {name: Member(name, "Online", frozenset({"database"}), f"https://10.50.1.{name[-1]}:8443") for name in NAMES}


@pytest.mark.parametrize(
    ("environment", "expected"),
    [
        ({}, "10.50.1.0/24"),
        ({"no_proxy": "localhost, .example.net"}, "localhost, .example.net,10.50.1.0/24"),
        ({"no_proxy": "ignored", "NO_PROXY": "nas"}, "nas,10.50.1.0/24"),
        ({"no_proxy": "*"}, "*"),
    ],
)
def test_the_script_keeps_the_operators_exemptions(tmp_path, environment, expected):
    script = Path(proxy.__file__).with_name("no-proxy.sh")
    subprocess.run(["/bin/sh", script, tmp_path / "file", "10.50.1.0/24"], env=environment, check=True)
    assert (tmp_path / "file").read_text() == f'NO_PROXY="{expected}"\nno_proxy="{expected}"\n'


def read_exemptions(tmp_path, environment):
    """Run the real command against a process with this environment, which stands for the daemon."""
    waits = [sys.executable, "-c", "print(flush=True); input()"]
    with subprocess.Popen(waits, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as daemon:
        daemon.stdout.readline()
        (tmp_path / "systemctl").write_text(f"#!/bin/sh\necho {daemon.pid}\n")
        (tmp_path / "systemctl").chmod(0o755)
        path = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        output = subprocess.check_output(proxy.READ_EXEMPTIONS, env=path, text=True)
        daemon.communicate(b"\n")
    return output


@pytest.mark.parametrize(
    ("environment", "proxied"),
    [
        ({}, False),
        ({"http_proxy": PROXY}, False),
        ({"https_proxy": ""}, False),
        ({"https_proxy": PROXY}, True),
        ({"HTTPS_PROXY": PROXY, "no_proxy": "localhost,127.0.0.1"}, True),
        ({"https_proxy": PROXY, "no_proxy": "10.50.1.2"}, True),
        ({"https_proxy": PROXY, "no_proxy": "10.50.1.2,10.50.1.3"}, False),
        ({"https_proxy": PROXY, "no_proxy": "10.0.0.0/8", "NO_PROXY": "nas"}, True),
        ({"https_proxy": PROXY, "NO_PROXY": "nas,10.50.1.0/24"}, False),
    ],
)
async def test_the_environment_of_the_running_daemon_decides(triangle, tmp_path, environment, proxied):
    output = read_exemptions(tmp_path, environment)
    assert "secret" not in output
    assert await proxy.is_used_for_members(FakeHost("node1").on("sh -c *", output), triangle) is proxied


@pytest.mark.parametrize("no_proxy", ["fd00::/64", "[fd00::2]:8443", "[fd00::2]"])
def test_an_ipv6_member_can_be_exempt(no_proxy):
    assert proxy.is_exempt(ip_address("fd00::2"), no_proxy)
    assert not proxy.is_exempt(ip_address("fd01::2"), no_proxy)


async def test_a_proxied_daemon_restarts_with_the_new_unit_before_it_joins(triangle, hosts):
    host = hosts["node2"].on(incusworld.NO_PROXY, "no_proxy=localhost\n").on("systemctl daemon-reload")
    host.files.clear()
    await bootstrap(triangle, hosts)
    assert host.ran[:2] == ["systemctl daemon-reload", RESTART]
    assert "env NO_PROXY=* incus admin init --preseed" in host.ran[2:]
    assert RESTART not in hosts["node3"].ran


async def test_only_a_proxied_member_restarts_when_the_unit_changes(triangle, hosts):
    await bootstrap(triangle, hosts)
    hosts["node2"].on(incusworld.NO_PROXY, "no_proxy=\n")
    for host in hosts.values():
        host.on("systemctl daemon-reload").files.clear()
        host.ran.clear()
    await bootstrap(triangle, hosts)
    assert [name for name, host in hosts.items() if RESTART in host.ran] == ["node2"]


async def test_the_gate_fails_if_a_member_cannot_forward_requests(triangle, hosts):
    await bootstrap(triangle, hosts)
    hosts["node2"].world = replace(hosts["node2"].world, unconnected={"node3": 1})
    assert await verify(triangle, hosts) == ["node2: Incus cannot forward requests to node3"]


def test_a_cluster_with_a_proxied_member_is_degraded(triangle):
    daemons = {**DAEMONS, "node2": replace(DAEMONS["node2"], proxied=True)}
    found = assess_condition(triangle, daemons, {}, Shared(dict.fromkeys(NAMES, ONLINE)))
    assert found.state is State.DEGRADED
    assert [(one.host, "to a proxy" in one.what) for one in found.problems] == [("node2", True)]


async def test_a_failed_request_degrades_the_cluster_unless_its_target_is_offline(triangle):
    host = FakeHost("node2").on("incus query *", status=1, stderr="Error: Forbidden")
    failed = {"node3": await forwarding.problem(host, "node3", 2)}
    found = assess_condition(triangle, DAEMONS, {}, Shared(dict.fromkeys(NAMES, ONLINE), unforwarded=failed))
    assert (found.state, [one.seen for one in found.problems]) == (State.DEGRADED, ["Error: Forbidden"])
    offline = {**ONLINE, "node3": replace(ONLINE["node3"], status="Offline")}
    found = assess_condition(triangle, DAEMONS, {}, Shared(dict.fromkeys(NAMES, offline), unforwarded=failed))
    assert {one.what for one in found.problems} == {"sees node3 as Offline"}
