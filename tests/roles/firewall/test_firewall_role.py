"""When the rules are written, loaded, refused and removed."""

from pathlib import Path

import pytest

from meshctl.errors import RefusedError
from meshctl.host.base import text
from meshctl.host.fake import FakeHost
from meshctl.roles.firewall.parse import connections
from meshctl.roles.firewall.removal import REMOVAL
from meshctl.roles.firewall.role import AT_BOOT, BESIDE_NFTABLES, CHECK, RULES, UNIT, UNIT_FILE, Firewall
from meshctl.services.network import deadman
from meshctl.topology import Topology
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.firewall.rule_sets import triangle

LOOK = " ".join(CHECK)
LOAD = f"systemctl reload-or-restart {UNIT}"
BARE = "LISTEN 0 128 0.0.0.0:22 0.0.0.0:*\nESTAB 0 0 172.31.0.11:22 172.31.0.1:51000\n"
RUNNING = f"""\
{BARE}LISTEN 0 4096 10.50.1.1:8443 0.0.0.0:*
LISTEN 0 10 0.0.0.0:6641 0.0.0.0:*
ESTAB 0 0 10.50.1.1:3300 10.50.1.2:40000
ESTAB 0 0 192.168.11.1:6641 192.168.11.2:40001
ESTAB 0 0 [::ffff:10.50.1.1]:8443 [::ffff:10.50.1.3]:40002
ESTAB 0 0 10.50.1.1:41000 172.31.0.50:443
ESTAB 0 0 172.31.0.11:8443 172.31.0.50:40003
TIME-WAIT 0 0 10.50.1.1:3300 172.31.0.50:40004
"""


def host_with(fault: str = "absent", sockets: str = BARE) -> FakeHost:
    """One whose rules are in force as soon as they were loaded."""
    host = FakeHost("node1").on(LOOK, fault).on("ss -Htan", sockets)
    host.on(f"systemctl enable {UNIT}").on("systemctl show *")
    return host.on(LOAD, then=lambda: host.on(LOOK))


async def apply(host: FakeHost, topology: Topology | None = None) -> list[str]:
    """What was noted."""
    mesh, notes = topology or triangle(), []
    await Firewall(mesh).apply(mesh.nodes[0], host, cluster_of(mesh, [host], note=notes.append))
    return notes


async def test_the_first_run_is_confirmed_over_a_new_connection_and_the_second_changes_nothing() -> None:
    host = host_with()
    for _ in range(2):
        assert await apply(host) == []
        assert sorted(host.written) == [UNIT_FILE, BESIDE_NFTABLES, RULES]
        assert host.ran == [f"systemctl enable {UNIT}", LOAD]
        armed, confirmed = host.safeguards
        assert armed.endswith(f" {UNIT_FILE} {BESIDE_NFTABLES} {AT_BOOT} {RULES} --")
        assert confirmed.startswith("fresh: ")


async def test_systemd_is_reloaded_if_it_lacks_only_the_drop_in() -> None:
    host = host_with()
    await apply(host)
    host.on("systemctl *").on("systemctl show *", "Id=nftables.service\nActiveState=active\nNeedDaemonReload=yes\n")
    await apply(host)
    assert host.ran[2:] == ["systemctl daemon-reload"]


@pytest.mark.parametrize("fault", ["absent", "not loaded", ""])
async def test_new_rules_get_time_for_the_work_of_other_roles(fault):
    host = host_with(fault)
    await apply(host)
    _token, armed_seconds, *_paths = host.safeguards[0].rpartition(" arm ")[2].split()
    assert armed_seconds == "100"


async def test_rules_that_somebody_removed_are_loaded_again() -> None:
    host = host_with()
    await apply(host)
    host.on(LOOK, "not loaded\n")
    assert await apply(host) == []
    assert (host.ran[-1], host.reasons[-1], len(host.written)) == (LOAD, "not loaded", 3)


async def test_a_running_cluster_is_closed_after_it_was_announced() -> None:
    [note] = await apply(host_with(sockets=RUNNING))
    assert "will close Ceph, OVN and Incus on the mesh to machines outside" in note
    assert "firewall.clients" in note


@pytest.mark.parametrize(
    ("socket", "who"),
    [
        ("10.50.1.1:6801 172.31.0.50:40000", "172.31.0.50 (port 6801)"),
        ("172.31.0.11:6642 172.31.0.50:40000", "172.31.0.50 (port 6642)"),
        ("[::ffff:10.50.1.1]:8443 [::ffff:172.17.0.2]:40000", "172.17.0.2 (port 8443)"),
    ],
)
async def test_machines_that_use_it_are_not_cut_off(socket: str, who: str) -> None:
    host = host_with(sockets=f"{RUNNING}ESTAB 0 0 {socket}\n")
    with pytest.raises(RefusedError) as refused:
        await apply(host)
    assert who in str(refused.value)
    assert f"clients: [{who.split(maxsplit=1)[0]}]" in refused.value.advice
    assert (host.written, host.ran, host.safeguards) == ([], [], [])
    [note] = await apply(host, triangle(firewall={"clients": [who.split(maxsplit=1)[0]]}))
    assert "will close" in note


SOCKETS = (Path(__file__).parent / "data" / "sockets.txt").read_text()
"""Of node3 of topologies/uplink.yaml, with a web server of the owner's."""


async def test_a_provider_with_a_bgp_session_is_no_stranger() -> None:
    mesh = golden.topology("uplink")
    provider = f"{SOCKETS}ESTAB 0 0 203.0.113.11:179 203.0.113.2:36040\n"
    for told in (SOCKETS, provider):
        host = host_with(sockets=told)
        await Firewall(mesh).apply(mesh.node("node3"), host, cluster_of(mesh, [host]))
        assert host.ran[-1] == LOAD


async def test_clients_of_what_stays_open_are_no_strangers() -> None:
    """S3's port is among those that Ceph's OSDs take."""
    told = f"{RUNNING}ESTAB 0 0 10.50.1.1:7480 172.31.0.50:1\nESTAB 0 0 10.50.1.1:8443 172.31.0.50:2\n"
    with pytest.raises(RefusedError):
        await apply(host_with(sockets=told))
    assert await apply(host_with(sockets=told), triangle(ceph={"gateway": {}}, incus={"api": "all"}))


def test_sockets_are_read() -> None:
    told = "LISTEN 0 1 *:80 *:*\nLISTEN 0 1 [::]:81 [::]:*\nESTAB 0 0 [fe80::1%eth0]:82 [fe80::2]:5\nSYN-SENT 0 1 x y\n"
    assert [(str(one.address), one.port, str(one.peer)) for one in connections(told)] == [
        ("None", 80, "None"), ("None", 81, "None"), ("fe80::1", 82, "fe80::2"),
    ]  # fmt: skip


async def test_the_gate_says_what_is_amiss() -> None:
    mesh = triangle()
    hosts = [FakeHost(node.name).on(LOOK) for node in mesh.nodes]
    hosts[1].on(LOOK, "changed since they were loaded\n")
    hosts[2].on(LOOK, "absent\n")
    problems = await Firewall(mesh).verify(cluster_of(mesh, hosts))
    assert [(one.host, one.seen) for one in problems] == [
        ("node2", "changed since they were loaded"),
        ("node3", "absent"),
    ]


async def test_the_rules_go_with_their_key_and_with_the_cluster() -> None:
    mesh = triangle(firewall={"enabled": False})
    host = FakeHost("node1").on("sh -c for pattern*", f"{RULES}\n{UNIT_FILE}\n{BESIDE_NFTABLES}\n")
    host.on("sh -c for path*", f"{RULES}\n")
    host.on("systemctl show *", f"Id={UNIT}\nActiveState=active\nUnitFileState=enabled\nNeedDaemonReload=no\n")
    for command in ("stop", "disable"):
        host.on(f"systemctl {command} -- {UNIT}")
    host.on("rm *").on("systemctl daemon-reload")
    host.on("sh -s -- fates *", f"gone {UNIT_FILE}\ngone {BESIDE_NFTABLES}\n").on("sh -s -- give_back *")
    for leave in (Firewall(mesh).apply, REMOVAL.remove):
        host.ran.clear()
        await leave(mesh.nodes[0], host, cluster_of(mesh, [host]))
        assert host.ran[0] == f"systemctl stop -- {UNIT}"
        assert host.ran[2] == f"rm -rf --one-file-system -- {RULES}"
        assert host.ran[-1] == "systemctl daemon-reload"
    assert await Firewall(mesh).verify(cluster_of(mesh, [host])) == []
    assert await REMOVAL.holdings(mesh.nodes[0], host, cluster_of(mesh, [host]))


async def test_a_change_of_another_layer_is_awaited() -> None:
    host = host_with()
    arm, pending = f"sh -c *{deadman.FOLDER} arm *", f"cat -- {deadman.PENDING}"
    host.on(arm, status=4, then=lambda: host.on(arm))
    host.on(pending, "t1 this-boot\n", then=lambda: host.on(pending, status=1))
    await apply(host)
    assert len([line for line in host.safeguards if " arm " in line]) == 2
    assert host.ran[-1] == LOAD


async def test_a_running_cluster_is_told_once_which_traffic_of_instances_stops() -> None:
    mesh = triangle(incus={"projects": {"shop": {"pools": ["remote"], "networks": ["overlay"]}}})
    host = host_with("", f"{BARE}ESTAB 0 0 172.31.0.11:22 203.0.113.100:4000\n")
    host.files[RULES] = text("table inet meshctl {}\n")
    tenants, everybody, connected = await apply(host, mesh)
    assert "all instances in overlay count as tenants" in tenants
    assert "will no longer reach the BMCs, link-local addresses, or the hosts" in everybody
    assert 'port 22 of node1, and could not connect again; `firewall: {clients: ["203.0.113.100"]}`' in connected
    assert await apply(host, mesh) == []


async def test_a_network_that_a_project_gets_later_is_announced() -> None:
    mesh, host, notes = triangle(incus={"projects": {"shop": {"networks": ["overlay"]}}}), host_with(), []
    await apply(host)
    await Firewall(mesh).apply(mesh.nodes[0], host, cluster_of(mesh, [host], note=notes.append, earlier=(triangle(),)))
    assert ["all instances in overlay count as tenants" in note for note in notes] == [True]
