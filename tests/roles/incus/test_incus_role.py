import json
from collections.abc import Callable

import pytest

from meshctl.errors import CommandError, HostsError, RefusedError
from meshctl.roles.incus import joining
from meshctl.roles.incus.role import DROP_INS
from meshctl.topology import Topology
from tests.fakes import incus as incusworld
from tests.fakes.incus import IncusHost, World
from tests.fakes.incus_runs import bootstrap, verify
from tests.roles import golden
from tests.roles.incus.running_cluster import resource


def stdins(host: IncusHost) -> list[dict[str, object]]:
    return [json.loads(text) for text in host.stdins if text.startswith(b"{")]


# First run, second run


async def test_the_first_host_creates_the_cluster_and_the_others_join_once(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    await bootstrap(triangle, hosts)
    assert incus.members == {"node1": "10.50.1.1:8443", "node2": "10.50.1.2:8443", "node3": "10.50.1.3:8443"}
    assert incus.pools["local"]["locations"] == ["node1", "node2", "node3"]
    assert await verify(triangle, hosts) == []
    before = incusworld.changes(hosts)
    for host in hosts.values():
        host.queried.clear()
    await bootstrap(triangle, hosts)
    assert incusworld.changes(hosts) == before
    assert [len(host.queried) for host in hosts.values()] == [11, 8, 8]


@pytest.mark.parametrize("used", [False, True])
async def test_a_pool_that_lost_power_half_made_is_made_anew_unless_used(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, *, used: bool
) -> None:
    await bootstrap(triangle, hosts)
    incus.half_made_on.add("node1")
    incus.pools["local"]["used_by"] = ["/1.0/instances/c1"] if used else []
    assert await verify(triangle, hosts) == ["node1: storage pool local is only partly created on this host"]
    hosts["node1"].ran.clear()
    await bootstrap(triangle, hosts)
    assert any("-X DELETE /1.0/storage-pools/local" in line for line in hosts["node1"].ran) is not used
    assert bool(await verify(triangle, hosts)) is used


async def test_the_gate_fails_until_requests_reach_a_restarted_member(triangle, hosts, incus):
    await bootstrap(triangle, hosts)
    incus.unconnected["node3"] = 1
    with pytest.raises(CommandError, match="Server isn't ready yet"):
        await verify(triangle, hosts)
    assert await verify(triangle, hosts) == []


async def test_every_daemon_that_hangs_is_named(triangle: Topology, hosts: dict[str, IncusHost], incus: World) -> None:
    await bootstrap(triangle, hosts)
    incus.daemons["node1"].answers = incus.daemons["node3"].answers = False
    with pytest.raises(HostsError) as caught:
        await verify(triangle, hosts)
    assert [getattr(error, "host", "") for error in caught.value.errors] == ["node1", "node3"]


async def test_five_hosts(hosts: dict[str, IncusHost]) -> None:
    five = golden.topology("five")
    incus = incusworld.world(five)
    hosts = incusworld.hosts(five, incus)
    await bootstrap(five, hosts)
    assert await verify(five, hosts) == []


# Traps of forming a cluster


async def test_the_preseeds_have_the_tokens_but_neither_pools_nor_a_threshold(
    triangle: Topology, hosts: dict[str, IncusHost]
) -> None:
    """A preseed with pools can't be run twice; a threshold before clustering blocks all other settings."""
    await bootstrap(triangle, hosts)
    assert stdins(hosts["node1"])[0] == {
        "config": {"core.https_address": "172.31.0.11:8443", "cluster.https_address": "10.50.1.1:8443"},
        "cluster": {"enabled": True, "server_name": "node1"},
    }
    assert not any("offline_threshold" in line for line in incusworld.changes(hosts))
    assert not any("token-" in line for line in incusworld.changes(hosts))
    assert "token-node2" in json.dumps(stdins(hosts["node2"]))


async def test_a_threshold_set_before_clustering_is_unset_first(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.daemons["node1"].config["cluster.offline_threshold"] = "30"
    await bootstrap(triangle, hosts)
    assert hosts["node1"].ran[0] == "incus config unset cluster.offline_threshold"
    assert await verify(triangle, hosts) == []


async def test_a_growing_cluster_states_what_exists_on_the_new_member(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found("node1", "node2")
    for name in ("local", "remote"):
        incus.pools[name] = resource(name, ["node1", "node2"], driver="dir")
    incus.networks["UPLINK"] = {"name": "UPLINK", "type": "physical", "managed": True}
    await bootstrap(triangle, hosts)
    (preseed,) = stdins(hosts["node3"])
    assert preseed["cluster"]["server_address"] == "10.50.1.3:8443"
    assert preseed["cluster"]["member_config"] == [
        {"entity": "storage-pool", "name": "local", "key": "source", "value": ""},
        {"entity": "storage-pool", "name": "remote", "key": "source", "value": "incus"},
        {"entity": "network", "name": "UPLINK", "key": "parent", "value": "eth3"},
    ]


async def test_a_users_pool_keeps_a_host_from_joining_and_nothing_is_changed(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found("node1", "node2")
    incus.pools = {name: resource(name, ["node1", "node2"], driver="zfs") for name in ("local", "tank")}
    with pytest.raises(RefusedError, match="storage-pool tank needs a `source` value for this host"):
        await bootstrap(triangle, hosts)
    assert incusworld.changes(hosts) == []


@pytest.mark.parametrize("members", [(), ("node1", "node2")])
async def test_hosts_with_different_versions_are_refused(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, members: tuple[str, ...]
) -> None:
    if members:
        incus.found(*members)
    incus.daemons["node3"].version = "7.0.2"
    with pytest.raises(RefusedError, match=r"has Incus 7\.0\.2, node1 has 6\.0\.4: all members") as caught:
        await bootstrap(triangle, hosts)
    assert caught.value.host == "node3"
    assert incusworld.changes(hosts) == []


def test_voters_follow_from_the_number_of_members() -> None:
    assert [joining.voters(n) for n in (1, 2, 3, 5)] == [1, 1, 3, 3]


# Daemons that don't run


async def test_daemons_that_an_installation_did_not_start(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    for name, host in hosts.items():
        asleep(incus, name, host)
    await bootstrap(triangle, hosts)
    assert hosts["node1"].ran[0] == "systemctl enable --now incus.socket incus-startup.service"
    assert await verify(triangle, hosts) == []


async def test_a_sleeping_member_is_woken_before_anybody_founds_a_cluster(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found("node1", "node2", "node3")
    incus.pools["local"] = resource("local", driver="dir")
    asleep(incus, "node1", hosts["node1"])
    await bootstrap(triangle, hosts)
    assert incusworld.changes(hosts) == ["node1: systemctl enable --now incus.socket incus-startup.service"]


async def test_units_that_would_not_start_at_boot_are_enabled(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found("node1", "node2", "node3")
    hosts["node2"].on("systemctl show *", incusworld.UNITS.replace("UnitFileState=enabled", "UnitFileState=disabled"))
    hosts["node2"].on("systemctl enable *")
    await bootstrap(triangle, hosts)
    assert hosts["node2"].ran == ["systemctl enable --now incus.socket incus-startup.service"]


async def test_units_that_were_stale_only_while_another_role_enabled_one_cause_no_reload(triangle, hosts):
    await bootstrap(triangle, hosts)
    before, host = incusworld.changes(hosts), hosts["node2"]
    stale = incusworld.UNITS.replace("NeedDaemonReload=no", "NeedDaemonReload=yes")
    pattern = "systemctl show *NeedDaemonReload*"
    host.on(pattern, stale, then=lambda: host.on(pattern, incusworld.UNITS)).on("systemctl daemon-reload")
    await bootstrap(triangle, hosts)
    assert incusworld.changes(hosts) == before


@pytest.mark.parametrize("killed", [False, True])
async def test_systemd_reads_the_changed_unit_also_after_a_run_that_was_killed(
    triangle: Topology, hosts: dict[str, IncusHost], *, killed: bool
) -> None:
    await bootstrap(triangle, hosts)
    before = incusworld.changes(hosts)
    if killed:
        unread = incusworld.UNITS.replace("NeedDaemonReload=no", "NeedDaemonReload=yes", 1)
        hosts["node2"].on("systemctl show *", unread)
    else:
        hosts["node2"].files.clear()
    hosts["node2"].on("systemctl daemon-reload")
    await bootstrap(triangle, hosts)
    changes = [line for line in incusworld.changes(hosts) if line not in before]
    assert changes == ["node2: systemctl daemon-reload"]
    assert hosts["node2"].files.keys() >= DROP_INS.keys()


async def test_systemd_reads_its_units_once_for_all_new_services(triangle, hosts):
    await bootstrap(triangle, hosts)
    host = hosts["node2"].on("systemctl enable *")
    host.files.clear()
    host.ran.clear()
    host.beside = "disabled"
    await bootstrap(triangle, hosts)
    assert host.ran == ["systemctl enable meshctl-ceph-wait.service meshctl-incus-api.service"]


def asleep(incus: World, name: str, host: IncusHost) -> None:
    def wake() -> None:
        incus.daemons[name].answers = True
        host.on("systemctl show *", incusworld.UNITS)

    incus.daemons[name].answers = False
    host.on("systemctl show *", incusworld.UNITS.replace("active", "inactive").replace("enabled", "disabled"))
    host.on("systemctl enable --now *", then=wake)


# The gate


def offline(incus: World) -> None:
    incus.status["node2"] = "Offline"


def evacuated(incus: World) -> None:
    incus.status["node2"] = "Evacuated"


def elsewhere(incus: World) -> None:
    incus.members["node2"] = "172.31.0.12:8443"


def half_a_pool(incus: World) -> None:
    incus.pools["local"]["locations"] = ["node1", "node2"]


def lost_voters(incus: World) -> None:
    del incus.members["node3"]


@pytest.mark.parametrize(
    ("fault", "what"),
    [
        (offline, "sees node2 as Offline"),
        (evacuated, "sees node2 as Evacuated"),
        (elsewhere, "node2 has the wrong address"),
        (half_a_pool, "storage pool local does not exist on every member"),
        (lost_voters, "does not list node3 as a member"),
    ],
)
async def test_the_gate_names_the_fault(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, fault: Callable[[World], None], what: str
) -> None:
    await bootstrap(triangle, hosts)
    fault(incus)
    assert any(what in problem for problem in await verify(triangle, hosts))


@pytest.mark.parametrize(("support", "restarts"), [("kvm firmware", 1), ("firmware", 0), ("kvm", 0)])
async def test_an_incus_that_is_older_than_the_firmware_restarts(triangle, hosts, support, restarts):
    await bootstrap(triangle, hosts)
    hosts["node2"].on("sh -c *cpuinfo*", support).on("sh -c *ovmf.list*", "/var/lib/dpkg/info/ovmf.list\n")
    await bootstrap(triangle, hosts)
    assert [host.ran.count("systemctl restart incus.service") for host in hosts.values()] == [0, restarts, 0]


@pytest.mark.parametrize(("is_member", "cured", "restarts"), [(False, True, 1), (True, True, 1), (True, False, 2)])
async def test_a_failed_check_of_qemu_is_repeated_at_most_twice(triangle, hosts, is_member, cured, restarts):
    if is_member:
        await bootstrap(triangle, hosts)
    host = hosts["node2"].on("sh -c *cpuinfo*", "kvm firmware")
    host.on(incusworld.QEMU_CHECK, "failed", then=lambda: cured and host.on(incusworld.QEMU_CHECK))
    await bootstrap(triangle, hosts)
    assert [host.ran.count("systemctl restart incus.service") for host in hosts.values()] == [0, restarts, 0]
