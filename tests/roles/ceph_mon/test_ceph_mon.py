"""The ceph_mon role: parsers on captured output, apply and verify against fake hosts."""

import errno
import json
from dataclasses import replace
from typing import ClassVar

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError, WaitError
from meshctl.roles.ceph_mon import parse
from meshctl.roles.ceph_mon.role import CephMonRole
from meshctl.roles.ceph_mon.settings import FOUNDING, permanent_changes
from meshctl.services.ceph import FOUNDING_KEY
from meshctl.topology import Topology
from tests.fakes.ceph import World
from tests.roles.ceph_mon.monitor_hosts import DATA, LEADER, MonHost, bootstrap

FAILOVER = {("mon", "mon_lease"), ("mon", "mon_osd_adjust_heartbeat_grace")}
FAILOVER |= {("mon", f"mon_{name}_factor") for name in ("accept_timeout", "lease_ack_timeout", "lease_renew_interval")}
FAILOVER |= {("client", "objecter_timeout")}
LASTING = {("mgr", "mgr_disabled_modules"), ("mon", "mon_osd_blocklist_default_expire"), *FAILOVER}
LASTING |= {("global", "ms_max_backoff")}


def test_status_of_a_leader() -> None:
    status = parse.mon_status((DATA / "leader.json").read_text())
    assert status.state == "leader"
    assert status.quorum == {"node1", "node2", "node3"}
    assert status.monmap["node2"] == ("v2:10.50.1.2:3300",)


def test_settings_by_who_and_name() -> None:
    settings = parse.settings((DATA / "config_dump.json").read_text())
    assert settings["mon", "paxos_propose_interval"] == "0.200000"
    assert settings["osd/host:node1", "osd_memory_target"] == "4000000000"


class Hurried(CephMonRole):
    """The role without its patience."""

    patience: ClassVar[float] = 0.1
    quorum_timeout: ClassVar[float] = 0.2


@pytest.fixture
def hosts(mesh: Topology) -> list[MonHost]:
    world = World()
    return [MonHost(name=node.name, world=world) for node in mesh.nodes]


async def test_monitors_start_and_the_founding_is_marked(cluster: Cluster, hosts: list[MonHost]) -> None:
    mons = await bootstrap(cluster)
    assert hosts[2].ran == [
        "systemctl enable -- ceph-mon@node3.service",
        "systemctl start ceph-mon@node3.service",
    ]
    world = hosts[0].world
    assert world.config.keys() == {(s.who, s.name) for s in FOUNDING} | LASTING
    assert world.told[0]["key"] == FOUNDING_KEY, "the mark comes before what it marks"
    assert await mons.verify(cluster) == []


async def test_an_established_cluster_gets_no_founding_again(cluster: Cluster, hosts: list[MonHost]) -> None:
    hosts[0].world.add_osd(0)
    await bootstrap(cluster)
    assert hosts[0].world.keys == {}
    assert hosts[0].world.config.keys() == LASTING


async def test_what_an_operator_has_set_stays(cluster: Cluster, hosts: list[MonHost]) -> None:
    hosts[0].world.config["mgr", "mgr_disabled_modules"] = "restful"
    await bootstrap(cluster)
    assert hosts[0].world.config["mgr", "mgr_disabled_modules"] == "restful"


@pytest.mark.parametrize(
    ("replicas", "names"),
    [
        (3, set()),
        (2, {"osd_pool_default_size"}),
        (1, {"osd_pool_default_size", "mon_allow_pool_size_one", "mon_warn_on_pool_no_redundancy"}),
    ],
)
def test_fewer_copies_need_settings_of_their_own(mesh: Topology, replicas: int, names: set[str]) -> None:
    fewer = replace(mesh, ceph=mesh.ceph.model_copy(update={"replicas": replicas}))
    lasting = {name for _, name in (LASTING if replicas > 1 else LASTING - FAILOVER)}
    assert {command["name"] for command in permanent_changes(fewer, {})} == lasting | names


def test_encryption_and_scrub_hours_are_what_the_topology_says(mesh: Topology) -> None:
    stated = mesh.ceph.model_copy(update={"encryption": True, "scrub": (22, 6)})
    config = {("osd", "osd_scrub_begin_hour"): "0"}
    converge(replace(mesh, ceph=stated), config)
    assert config["global", "ms_client_mode"] == config["global", "ms_cluster_mode"] == "secure"
    assert (config["osd", "osd_scrub_begin_hour"], config["osd", "osd_scrub_end_hour"]) == ("22", "6")
    converge(replace(mesh, ceph=stated.model_copy(update={"encryption": False, "scrub": None})), config)
    assert config["global", "ms_service_mode"] == "crc secure"
    assert config["osd", "osd_scrub_begin_hour"] == "22"


async def test_debians_second_unit_is_disabled(cluster: Cluster, hosts: list[MonHost]) -> None:
    hosts[1].enabled.add("ceph-mon.service")
    hosts[1].active.add("ceph-mon.service")
    await bootstrap(cluster)
    assert hosts[1].ran[0] == "systemctl disable --now -- ceph-mon.service"
    assert not {"ceph-mon.service"} & (hosts[1].enabled | hosts[1].active)


async def test_the_first_monitor_waits_for_the_others_but_not_for_ever(
    mesh: Topology, hosts: list[MonHost], cluster: Cluster
) -> None:
    await Hurried(mesh).apply(mesh.nodes[0], hosts[0], cluster)
    assert "ceph-mon@node1.service" in hosts[0].active


async def test_no_quorum_is_an_error_that_says_what_was_seen(
    mesh: Topology, hosts: list[MonHost], cluster: Cluster
) -> None:
    hosts[0].active.add("ceph-mon@node1.service")
    hosts[0].mon = {**LEADER, "state": "probing", "quorum": []}
    hosts[1].failed.add("ceph-mon@node2.service")
    hosts[1].journal = "starting mon.node2\nunable to bind to v2:10.50.1.2:3300/0: (98) Address already in use\nbye\n"
    with pytest.raises(WaitError, match=r"a quorum of monitors") as caught:
        await Hurried(mesh).apply(mesh.nodes[0], hosts[0], cluster)
    first, second, reason, third = caught.value.seen.splitlines()
    assert first == "node1: probing"
    assert second == "node2: no such thing; ceph-mon@node2 is failed (x, exit-code)"
    assert reason == "unable to bind to v2:10.50.1.2:3300/0: (98) Address already in use"
    assert third.startswith("node3: no such thing; ")
    assert "journalctl -u ceph-mon@HOST" in caught.value.advice


async def test_a_lost_quorum_that_the_monitor_still_believes_in_is_none(
    mesh: Topology, hosts: list[MonHost], cluster: Cluster
) -> None:
    await bootstrap(cluster)
    hosts[0].world.refused["config dump"] = errno.ETIMEDOUT
    hosts[2].mon = None
    with pytest.raises(WaitError, match=r"a quorum of monitors") as caught:
        await Hurried(mesh).apply(mesh.nodes[0], hosts[0], cluster)
    assert caught.value.seen.splitlines() == [
        "node1: leader",
        "node2: leader",
        "node3: no such thing; ceph-mon@node3 is active (x, exit-code)",
    ]


class Once(dict[str, int]):
    """Each is refused the first time only."""

    def __getitem__(self, prefix: str) -> int:
        return self.pop(prefix)


async def test_a_change_that_an_election_drops_is_made_again(hosts: list[MonHost], cluster: Cluster) -> None:
    """A monitor whose store was made again joins late: the others elect with it."""
    hosts[0].world.refused = Once({"config set": errno.ETIMEDOUT})
    await bootstrap(cluster)
    assert ("mgr", "mgr_disabled_modules") in hosts[0].world.config


async def test_verify_names_a_silent_and_a_missing_monitor(cluster: Cluster, hosts: list[MonHost]) -> None:
    mons = await bootstrap(cluster)
    hosts[2].mon = None
    hosts[0].mon = json.loads((DATA / "without_node3.json").read_text())
    problems = await mons.verify(cluster)
    assert [(p.host, p.what) for p in problems] == [
        ("node1", "not in quorum: node3"),
        ("node3", "the monitor does not answer"),
    ]
    assert not problems[1].final
    hosts[2].failed.add("ceph-mon@node3.service")
    assert (await mons.verify(cluster))[1].final, "systemd has given up, so waiting is of no use"


async def test_verify_names_an_address_of_the_old_protocol(cluster: Cluster, hosts: list[MonHost]) -> None:
    mons = await bootstrap(cluster)
    both = [{"type": "v2", "addr": "10.50.1.3:3300"}, {"type": "v1", "addr": "10.50.1.3:6789"}]
    status = json.loads(json.dumps(LEADER))
    status["monmap"]["mons"][2]["public_addrs"]["addrvec"] = both
    hosts[1].mon = status
    (problem,) = await mons.verify(cluster)
    assert problem.seen == "v2:10.50.1.3:3300, v1:10.50.1.3:6789"
    assert problem.advice == "`ceph mon set-addrs node3 '[v2:10.50.1.3:3300]'`"


async def test_verify_names_a_monitor_too_many(cluster: Cluster, hosts: list[MonHost]) -> None:
    mons = await bootstrap(cluster)
    status = json.loads(json.dumps(LEADER))
    status["monmap"]["mons"].append({**status["monmap"]["mons"][0], "rank": 3, "name": "old"})
    hosts[0].mon = status
    (problem,) = await mons.verify(cluster)
    assert problem.advice.startswith("Put old back into the topology. To remove the host, run `meshctl remove ")


async def test_verify_survives_nonsense(cluster: Cluster, hosts: list[MonHost]) -> None:
    mons = await bootstrap(cluster)
    hosts[0].mon = {"state": "x"}
    assert [p.what for p in await mons.verify(cluster)] == ["the monitor does not answer"]


def on_hosts(mesh: Topology, count: int) -> Topology:
    """The same hosts, the first of them with disks."""
    return replace(mesh, nodes=tuple(n if i < count else replace(n, disks=()) for i, n in enumerate(mesh.nodes)))


def converge(topology: Topology, config: dict[tuple[str, str], str]) -> None:
    """Do to a configuration what `lasting` wants; a second look finds nothing."""
    world = World(config=config)
    for command in permanent_changes(topology, config):
        world.answer(dict(command))
    assert permanent_changes(topology, config) == []


def test_of_two_hosts_with_disks_one_may_report_the_other_dead(mesh: Topology) -> None:
    config: dict[tuple[str, str], str] = {}
    converge(on_hosts(mesh, 2), config)
    assert config["mon", "mon_osd_min_down_reporters"] == "1"
    assert config["global", "osd_pool_default_size"] == "2"
    converge(mesh, config)
    assert {name for _, name in config} == {name for _, name in LASTING}


def test_a_cluster_that_grew_from_one_host_forgets_the_single_copy(mesh: Topology) -> None:
    config: dict[tuple[str, str], str] = {}
    converge(on_hosts(mesh, 1), config)
    assert config["mon", "mon_warn_on_pool_no_redundancy"] == "false"
    converge(on_hosts(mesh, 2), config)
    assert {name for _, name in config} == {
        *(name for _, name in LASTING),
        *("osd_pool_default_size", "mon_osd_min_down_reporters"),
    }


def test_what_an_operator_has_set_for_new_pools_stays(mesh: Topology) -> None:
    config = {("global", "osd_pool_default_size"): "4", ("mon", "mon_osd_min_down_reporters"): "3"}
    converge(mesh, config)
    assert config["global", "osd_pool_default_size"] == "4"
    assert config["mon", "mon_osd_min_down_reporters"] == "3"


async def test_a_successor_is_readmitted_and_one_with_disks_from_before_is_not(
    cluster: Cluster, hosts: list[MonHost]
) -> None:
    await bootstrap(cluster)
    hosts[0].world.banned = {"10.50.1.3:0/0", "10.50.1.2:0/1234"}
    hosts[2].on("* open-disks *", "container_web\n")
    with pytest.raises(RefusedError, match="disks open that other hosts took over: container_web") as refused:
        await bootstrap(cluster)
    assert "Reboot it" in refused.value.advice
    hosts[2].on("* open-disks *")
    await bootstrap(cluster)
    assert hosts[0].world.banned == {"10.50.1.2:0/1234"}, "a single client stays banned"
