"""Joins that were interrupted, and hosts that must not join."""

import asyncio
import copy

import pytest

from meshctl.errors import CommandError, CommandTimeout, HostError, RefusedError
from meshctl.roles.incus import joining
from meshctl.topology import Topology
from tests.fakes import incus as incusworld
from tests.fakes.incus import IncusHost, KilledError, World
from tests.fakes.incus_runs import bootstrap, verify
from tests.roles import golden
from tests.roles.incus.running_cluster import resource

# Killed


@pytest.mark.parametrize(
    "command",
    [
        "env NO_PROXY=* incus admin init",
        "incus query --wait -X POST",
        "incus cluster add -q node2",
        "incus cluster add -q node3",
    ],
)
async def test_killed_before_a_command(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, command: str
) -> None:
    incus.killed_before = command
    with pytest.raises(KilledError):
        await bootstrap(triangle, hosts)
    incus.killed_before = ""
    await bootstrap(triangle, hosts)
    assert await verify(triangle, hosts) == []


async def test_killed_between_token_and_join(triangle: Topology, hosts: dict[str, IncusHost], incus: World) -> None:
    incus.found("node1").tokens["node2"] = "token-of-the-killed-run"
    await bootstrap(triangle, hosts)
    assert await verify(triangle, hosts) == []


async def test_a_join_in_flight_is_waited_for(triangle: Topology, hosts: dict[str, IncusHost], incus: World) -> None:
    incus.found("node1", "node2", "node3")
    await bootstrap(triangle, hosts)
    address = incus.members.pop("node3")

    async def end() -> None:
        await asyncio.sleep(0.05)
        incus.members["node3"] = address

    before = incusworld.changes(hosts)
    await asyncio.gather(bootstrap(triangle, hosts), end())
    assert incusworld.changes(hosts) == before


UNHEARD = "Unable to connect to any of the cluster members specified in join token"


@pytest.mark.parametrize(
    ("fault", "refusals", "used_up"),
    [
        pytest.param("busy_for", {"node2": [UNHEARD], "node3": [UNHEARD]}, {"node2": [], "node3": []}, id="too busy"),
        pytest.param("refused_tokens", 2, 0, id="the first member goes offline just before the token"),
        pytest.param("electing", {"node2", "node3"}, set(), id="a new member does not know the leader yet"),
    ],
)
async def test_a_cluster_that_refuses_for_a_moment_is_asked_again(triangle, hosts, incus, *, fault, refusals, used_up):
    setattr(incus, fault, copy.deepcopy(refusals))
    await bootstrap(triangle, hosts)
    assert getattr(incus, fault) == used_up
    assert await verify(triangle, hosts) == []


async def test_a_host_joins_a_cluster_with_ovn_only_after_its_chassis_is_configured(triangle, hosts, incus):
    incus.found("node1", "node2").config["network.ovn.northbound_connection"] = "ssl:10.50.1.1:6641"
    remote, joined_early = "ovs-vsctl * external_ids:ovn-remote", []

    def configure():
        hosts["node3"].on(remote, '"ssl:10.50.1.1:6642"', then=lambda: joined_early.append("node3" in incus.members))

    hosts["node3"].on(remote, status=1, stderr='ovs-vsctl: no key "ovn-remote"', then=configure)
    await bootstrap(triangle, hosts)
    assert (joined_early, "node3" in incus.members) == ([False], True)


async def test_an_incus_that_waits_for_itself_is_started_anew(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    def killed() -> None:
        incus.daemons["node1"].answers = True

    incus.waits_for_itself = True
    hosts["node1"].on("systemctl kill --kill-whom=main --signal=KILL incus.service", then=killed)
    hosts["node1"].on("systemctl start incus.service")
    await bootstrap(triangle, hosts)
    assert "systemctl start incus.service" in hosts["node1"].ran
    assert await verify(triangle, hosts) == []


async def test_a_query_that_times_out_after_a_join_is_repeated(triangle, hosts, incus, monkeypatch):
    incus.found("node1", "node2")
    query, timed_out = hosts["node3"].query, []

    async def slow_at_first(argv, **options):
        if "node3" in incus.members and "/1.0/cluster/members" in argv[-1] and not timed_out:
            timed_out.append(argv)
            raise CommandTimeout("node3", argv, 15)
        return await query(argv, **options)

    monkeypatch.setattr(hosts["node3"], "query", slow_at_first)
    await bootstrap(triangle, hosts)
    assert timed_out
    assert await verify(triangle, hosts) == []


async def test_a_member_that_claims_to_be_standalone_is_restarted(triangle, hosts, incus):
    await bootstrap(triangle, hosts)
    daemon = incus.daemons["node3"]
    daemon.unaware = True
    hosts["node3"].on("systemctl kill * incus.service", then=lambda: setattr(daemon, "unaware", False))
    hosts["node3"].on("systemctl start incus.service")
    await bootstrap(triangle, hosts)
    assert not daemon.unaware
    assert await verify(triangle, hosts) == []


async def test_an_incus_whose_founding_failed_at_the_end_is_started_anew(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.leaderless = True
    started_anew(hosts["node1"], incus)
    await bootstrap(triangle, hosts)
    assert "systemctl start incus.service" in hosts["node1"].ran
    assert await verify(triangle, hosts) == []


async def test_a_leader_without_heartbeats_is_started_anew(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    """As after a founding that failed at its end, when meshctl was killed then, or after a join that failed."""
    incus.found("node1", "node2").status |= {"node1": "Offline", "node2": "Offline"}
    started_anew(hosts["node1"], incus)
    await bootstrap(triangle, hosts)
    assert "systemctl start incus.service" in hosts["node1"].ran
    assert await verify(triangle, hosts) == []


async def test_a_leader_whose_heartbeat_is_only_late_is_waited_for(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found(*hosts)
    await bootstrap(triangle, hosts)
    incus.status["node1"] = "Offline"

    async def beat() -> None:
        await asyncio.sleep(0.05)
        incus.status.clear()

    before = incusworld.changes(hosts)
    await asyncio.gather(bootstrap(triangle, hosts), beat())
    assert incusworld.changes(hosts) == before


def started_anew(host: IncusHost, incus: World) -> None:
    host.on("systemctl kill --kill-whom=main --signal=KILL incus.service")
    host.on("systemctl start incus.service", then=incus.status.clear)


async def test_a_join_waits_while_the_members_choose_another_leader(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found("node1").electing = {"node1"}
    await joining.join(triangle, triangle.nodes[1], hosts["node2"], hosts["node1"])
    assert list(incus.members) == ["node1", "node2"]


async def test_a_join_that_was_too_slow_for_the_leader_is_begun_anew(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.busy_for = {"node3": ["Failed to join cluster: no connection to remote server available (1)"] * 5}
    for host in hosts.values():
        host.on("sh -c # What an Incus*", "sum:abc\n")
    hosts["node3"].on("sh -c # Makes Incus standalone*")
    with pytest.raises(CommandError, match="no connection to remote server"):
        await bootstrap(triangle, hosts)
    assert incus.busy_for["node3"], "it gives up"
    await bootstrap(triangle, hosts)
    assert not incus.busy_for["node3"]
    assert await verify(triangle, hosts) == []


async def test_members_on_slow_hosts_may_be_silent_for_longer(hosts: dict[str, IncusHost], incus: World) -> None:
    slow = golden.slowed("triangle", 10)
    for host in hosts.values():
        host.on("systemctl daemon-reload")
    await bootstrap(slow, hosts)
    assert incus.config["cluster.offline_threshold"] == "120"
    incus.config["cluster.offline_threshold"] = "90"
    await bootstrap(slow, hosts)
    assert incus.config["cluster.offline_threshold"] == "90", "the owner's choice"


def stuck(incus: World, hosts: dict[str, IncusHost], evidence: str) -> None:
    """node3's daemon waits forever, after a power loss in the middle of its join."""
    incus.found("node1", "node2", "node3")
    del incus.members["node3"]
    incus.daemons["node3"].answers = False

    def reset() -> None:
        incus.daemons["node3"] = incusworld.Daemon()

    hosts["node1"].on("sh -c # What an Incus*", "sum:abc\n")
    hosts["node3"].on("sh -c # What an Incus*", evidence)
    hosts["node3"].on("sh -c # Makes Incus standalone*", then=reset)


@pytest.mark.parametrize("half", [False, True])
async def test_a_host_stuck_in_its_join_is_reset_and_joins(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, *, half: bool
) -> None:
    """It says nothing at all, or that it is standalone, and nothing else."""
    stuck(incus, hosts, "sum:abc\n")
    if half:
        incus.daemons["node3"] = incusworld.Daemon(half=True)
    await bootstrap(triangle, hosts)
    assert "incus admin cluster remove-raft-node -q 10.50.1.3:8443" in hosts["node1"].ran
    assert await verify(triangle, hosts) == []


async def test_units_that_wait_for_a_stuck_daemon_are_started_after_its_reset(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    stuck(incus, hosts, "sum:abc\n")
    startup = "Id=incus-startup.service\nActiveState="
    hosts["node3"].on("systemctl show *", incusworld.UNITS.replace(f"{startup}active", f"{startup}inactive"))
    hosts["node3"].on("systemctl enable --now incus-startup.service", then=lambda: answering(incus))
    await bootstrap(triangle, hosts)
    assert hosts["node3"].ran[-1] == "systemctl enable --now incus-startup.service"


def answering(incus: World) -> None:
    assert incus.daemons["node3"].answers


@pytest.mark.parametrize(
    ("evidence", "message"),
    [
        ("sum:abc\nstorage-pools/local/containers/c1\n", "stores storage-pools/local/containers/c1"),
        ("sum:xyz\n", "does not belong"),
    ],
)
async def test_a_stuck_host_with_data_or_of_another_cluster_is_left_alone(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, evidence: str, message: str
) -> None:
    stuck(incus, hosts, evidence)
    with pytest.raises(RefusedError, match=message):
        await bootstrap(triangle, hosts)
    assert hosts["node3"].ran == []


@pytest.mark.parametrize("known", [True, False])
async def test_what_a_failed_join_or_a_removal_leaves_goes_first(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, *, known: bool
) -> None:
    """A pool that Incus knows, or only its folder."""
    incus.found("node1", "node2")
    left = incus.daemons["node3"]
    if known:
        left.config["cluster.https_address"] = "10.50.1.3:8443"
        left.owned["storage-pools"] = ["/1.0/storage-pools/local"]
    else:
        left.folder = "/var/lib/incus/storage-pools/local"
        hosts["node3"].on(f"test -e * -o -e {left.folder}")

    def reset() -> None:
        incus.daemons["node3"] = incusworld.Daemon()

    hosts["node3"].on("sh -c # What an Incus*", "")
    hosts["node3"].on("sh -c # Makes Incus standalone*", then=reset)
    await bootstrap(triangle, hosts)
    assert await verify(triangle, hosts) == []


# Refused


@pytest.mark.parametrize(
    ("path", "item"),
    [
        ("instances", "/1.0/instances/c1"),
        ("storage-pools", "/1.0/storage-pools/local"),
        ("images", "/1.0/images/bfbea8"),
        ("projects", "/1.0/projects/p1"),
        ("networks", {"name": "incusbr0", "type": "bridge", "managed": True}),
        ("certificates", {"name": "laptop", "type": "client"}),
    ],
)
async def test_a_standalone_incus_in_use_is_refused(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, path: str, item: object
) -> None:
    if isinstance(item, dict):
        item = {"status": "Created", "locations": None, "config": {}, "used_by": [], **item}
    incus.daemons["node2"].owned[path] = [item]
    with pytest.raises(RefusedError, match="Incus on this host is in use and is not part of the cluster") as caught:
        await bootstrap(triangle, hosts)
    assert caught.value.host == "node2"
    assert incusworld.changes(hosts) == []


async def test_a_member_of_another_cluster_is_refused(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found("node1")
    incus.daemons["node2"].clustered = "theirs"
    with pytest.raises(RefusedError, match="is in a different Incus cluster"):
        await bootstrap(triangle, hosts)


async def test_a_cluster_with_unknown_members_is_refused(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found("node1").members["elsewhere"] = "10.9.9.9:8443"
    with pytest.raises(RefusedError, match="with elsewhere, which the topology does not list"):
        await bootstrap(triangle, hosts)


async def test_a_reinstalled_member_is_not_joined_over_its_own_entry(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found("node1", "node2", "node3")
    incus.daemons["node3"] = incusworld.Daemon()
    with pytest.raises(RefusedError, match="still has a member with its name"):
        await bootstrap(triangle, hosts)


async def test_a_member_whose_incus_was_purged_is_refused_before_any_change(triangle, hosts, incus):
    incus.found("node1", "node2", "node3")
    incus.daemons["node3"].answers = False
    hosts["node3"].on("test ! -e *")
    with pytest.raises(RefusedError, match="still has a member with its name") as refused:
        await bootstrap(triangle, hosts)
    assert f"`meshctl replace {triangle.source} node3`" in refused.value.advice
    assert incusworld.changes(hosts) == []


async def test_a_host_joins_after_the_mount_points_of_its_earlier_incus_are_deleted(triangle, hosts, incus):
    incus.found("node1", "node2")
    incus.pools["remote"] = resource("remote", ["node1", "node2"], driver="ceph")
    daemon = incus.daemons["node3"]
    daemon.folder = "/var/lib/incus/storage-pools/remote"
    hosts["node3"].on(f"test -d {daemon.folder}")
    hosts["node3"].on(f"sh -c mountpoint * sh {daemon.folder}", then=lambda: setattr(daemon, "folder", ""))
    await bootstrap(triangle, hosts)
    assert "node3" in incus.members


async def test_without_quorum_no_second_cluster_is_founded(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found("node1", "node2", "node3")
    for daemon in incus.daemons.values():
        daemon.answers = False
    with pytest.raises(HostError, match="Incus does not respond"):
        await bootstrap(triangle, hosts)
    assert incusworld.changes(hosts) == []


async def test_a_newcomer_in_the_place_of_a_fenced_host_can_open_the_clusters_pools(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.found("node1", "node2")
    incus.pools["remote"] = resource("remote", ["node1", "node2"], driver="ceph")
    incus.fenced = {"10.50.1.3:0/0", "10.50.1.3:0/1706362594"}
    hosts["node3"].on("* open-disks *").on("systemctl reset-failed ceph-*").on("systemctl restart --no-block *")
    clients = "Id=ceph-mgr@node3.service\nActiveState=active\n\nId=ceph-mds@node3.service\nActiveState=inactive\n"
    hosts["node3"].on("systemctl show * ceph-radosgw@*", clients)
    await bootstrap(triangle, hosts)
    assert "systemctl restart --no-block ceph-mgr@node3.service" in hosts["node3"].ran
    assert set(incus.members) == {"node1", "node2", "node3"}
    assert incus.fenced == {"10.50.1.3:0/1706362594"}
