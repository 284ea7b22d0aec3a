"""A lost quorum: when recovering is refused, its order, and each role from whatever a killed run left."""

import errno
import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from meshctl.agent import database
from meshctl.backup.envelope import Envelope
from meshctl.backup.operations.to_archive import BackupCluster
from meshctl.cli.commands.recover import forget_keys, show, verdicts
from meshctl.cli.options import Options
from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import Membership
from meshctl.contract.recovery import QuorumState, QuorumStatus, Recovery
from meshctl.contract.role import Role
from meshctl.engine.abilities import offered, providers
from meshctl.engine.discovery import discover
from meshctl.engine.events import Event, RunFinished
from meshctl.engine.plan import Plan
from meshctl.errors import CommandError, ConnectError, ParseError, RefusedError, UsageError
from meshctl.host.fake import FakeHost
from meshctl.operations.recover import RecoverCluster, RecoveryState, remove_lost_member_action, steps, survey
from meshctl.operations.report import as_json
from meshctl.roles.ceph_health.role import CephHealthRole
from meshctl.roles.ceph_pool.role import CephPoolRole
from meshctl.secrets import PLAIN
from meshctl.services import ceph
from meshctl.services.ceph.read_lease import SHORT
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost, World
from tests.roles import golden
from tests.unit.cli.recorded import finished
from tests.unit.cli.schemas import check
from tests.unit.operations.sessions import session

TRIANGLE = golden.topology("triangle")
NODE1, NODE2, NODE3 = TRIANGLE.nodes
MONITORS_LOST = RecoveryState(NODE1, (NODE2, NODE3), {"ceph_mon": QuorumStatus(QuorumState.LOST, "x")})


@pytest.fixture
def roles() -> list[Role]:
    return [role(TRIANGLE) for role in discover().values()]


def mon(*quorum: str, of: tuple[str, ...] = ("node1", "node2", "node3")) -> dict[str, Any]:
    mons = [{"rank": i, "name": name, "public_addrs": {"addrvec": []}} for i, name in enumerate(of)]
    ranks = [of.index(name) for name in quorum]
    return {"state": "leader" if quorum else "probing", "quorum": ranks, "monmap": {"mons": mons}}


STATUS = """{letter}
Cluster ID: 1234 (0f9a9c9e-7c39-4a83-a1f0-0d4e1f6d6b7e)
Server ID: 55aa (55aa9c9e-7c39-4a83-a1f0-0d4e1f6d6b7e)
Address: {own}
Status: cluster member
Role: {role}
Leader: {leader}
Servers:
{servers}"""


MEMBER = '[{"server_name": "node1", "status": "Online", "roles": [], "url": "https://10.50.1.1:8443"}]'


def ovn(letter: str, leader: str, *nodes: int) -> str:
    port = {"nb": 6643, "sb": 6644}[letter]
    servers = "".join(f"    55a{n} (55a{n} at ssl:10.50.1.{n}:{port})\n" for n in nodes)
    own = f"ssl:10.50.1.1:{port}"
    return STATUS.format(letter=letter, own=own, role="candidate", leader=leader, servers=servers)


@dataclass
class Survivor(CephHost):
    """node1 after the others are gone; what is recovered answers from then on."""

    leaders: dict[str, str] = field(default_factory=lambda: {"nb": "unknown", "sb": "unknown"})

    def __post_init__(self) -> None:
        super().__post_init__()
        self.mon = mon()
        self.on("python3 -c *socket*", "")
        self.on("python3 -c *raft_nodes*", "10.50.1.1:8443\n10.50.1.2:8443\n10.50.1.3:8443\n")
        self.on("incus query *", status=1, stderr="Error: no available cowsql leader")
        for letter in ("nb", "sb"):
            self.on(f"ovs-appctl * cluster/status OVN_{self.word(letter)}", ovn(letter, "unknown", 1, 2, 3))

    @staticmethod
    def word(letter: str) -> str:
        return {"nb": "Northbound", "sb": "Southbound"}[letter]

    def alone(self, letter: str) -> None:
        """The database's cluster is this host."""
        self.on(f"ovs-appctl * cluster/status OVN_{self.word(letter)}", ovn(letter, "self", 1))


def lost(host: FakeHost) -> Cluster:
    return cluster_of(TRIANGLE, [host])


async def test_what_is_lost_is_told_by_layer(roles: list[Role]) -> None:
    world = World(refused={"osd dump": 110, "osd tree": 110, "mgr stat": 110})
    ground = await survey(roles, lost(Survivor(name="node1", world=world)))
    assert (ground.survivor.name, [node.name for node in ground.given_up]) == ("node1", ["node2", "node3"])
    assert {name: one.state for name, one in ground.quorums.items()} == dict.fromkeys(
        ("ceph_mon", "ceph_mgr", "ceph_osd", "ovn", "incus"), QuorumState.LOST
    )
    assert "no majority of node1, node2, node3" in ground.quorums["ceph_mon"].detail
    assert "10.50.1.2:8443, 10.50.1.3:8443" in ground.quorums["incus"].detail
    told = "\n".join(show(TRIANGLE, ground))
    assert f"permanently removed: node2 ({NODE2.management}), node3 ({NODE3.management})." in told
    assert "must never start again" in told
    assert "\n  ceph_mon: probing" in told.partition("State of node1, by role:\n")[2]
    assert verdicts(TRIANGLE, ground) == (
        "triangle now runs on node1 alone",
        "triangle does not run on node1 alone yet",
    )


async def test_a_quorum_is_a_refusal_in_any_layer(roles: list[Role]) -> None:
    monitors, databases, incus = (
        Survivor(name="node1", world=World(refused={"mgr stat": 110, "osd dump": 110})) for _ in range(3)
    )
    monitors.mon = mon("node1", "node2")
    databases.on("ovs-appctl * cluster/status OVN_Southbound", ovn("sb", "55a2", 1, 2, 3))
    incus.on("incus query *", MEMBER)
    for host, said in (
        (monitors, "node1, node2 have a quorum"),
        (databases, "ssl:10.50.1.2:6644"),
        (incus, "has a leader"),
    ):
        with pytest.raises(RefusedError, match=said) as caught:
            await survey(roles, lost(host))
        assert "No recovery is needed" in caught.value.advice
        assert host.ran == []


async def test_another_host_that_lives_is_a_refusal(roles: list[Role]) -> None:
    host = Survivor(name="node1", world=World(refused={"mgr stat": 110, "osd dump": 110}))
    host.on("python3 -c *socket*", f"10.50.1.3:3300\n{NODE2.management}:22\n")
    with pytest.raises(RefusedError, match=r"other hosts are running: node3 \(10\.50\.1\.3:3300\), node2 \("):
        await survey(roles, lost(host))
    two = {name: Survivor(name=name) for name in ("node1", "node2")}
    with pytest.raises(RefusedError, match="node1, node2 are reachable, but a recovery needs exactly one survivor"):
        await survey(roles, cluster_of(TRIANGLE, two))


def test_the_order_is_the_layers_and_the_dead_come_last(roles: list[Role]) -> None:
    order = [step.id for step in Plan(steps(roles, NODE2)).order()]
    assert order[0] == "alone@node2"
    assert sorted(order[1:6]) == [
        f"{name}.recover@node2" for name in ("ceph_mgr", "ceph_mon", "ceph_osd", "incus", "ovn")
    ]
    places = {step.partition(".")[0]: place for place, step in enumerate(order[:6])}
    assert places["ceph_mon"] < places["ceph_mgr"] < places["ceph_osd"] < places["incus"]
    assert places["ovn"] < places["incus"]
    rest = order[6:]
    assert all(".remove-from@" in step for step in rest)
    assert [step for step in rest if "node3" in step] == rest[len(rest) // 2 :]
    assert {step.partition(".")[0] for step in rest} == {
        provider.name for provider in providers(roles, Membership) if provider.offers.remove_member
    }


async def test_a_dead_host_is_forgotten_by_the_survivor_alone() -> None:
    seen: list[Any] = []

    async def forget(node: Any, host: Any, cluster: Cluster) -> None:
        seen.append((node, [one.name for one in cluster.topology.nodes]))
        with pytest.raises(ConnectError):
            await host.query(["true"])

    host = FakeHost(name="node3")
    await remove_lost_member_action(NODE3, forget)(NODE1, FakeHost(name="node1"), cluster_of(TRIANGLE, {"node3": host}))
    assert seen == [(NODE1, ["node1", "node3"])]


async def test_a_monitor_that_is_alone_is_left_alone() -> None:
    host = Survivor(name="node1")
    monitors = offered("ceph_mon", Recovery)
    cluster = lost(host)
    edit = "sh -c # The monitor *"
    host.on(edit, then=lambda: setattr(host, "mon", mon("node1", of=("node1",))))
    await monitors.recover(NODE1, host, cluster)
    assert len(host.ran) == 1
    assert host.ran[0].endswith("sh node1 /var/lib/meshctl/before-recover")
    await monitors.recover(NODE1, host, cluster)
    assert len(host.ran) == 1


def survivor_with_osd(world: World) -> Survivor:
    enabled = {"ceph-osd@0.service", "ceph-osd.target", "ceph.target"}
    return Survivor(name="node1", world=world, active={"ceph-osd@0.service"}, enabled=enabled)


async def test_data_is_served_from_one_copy_until_all_is_clean() -> None:
    world = Lost()
    host = survivor_with_osd(world)
    osds = offered("ceph_osd", Recovery)
    cluster = lost(host)
    assert (await osds.quorum_status(NODE1, host, cluster)).detail == "osd.1, osd.2 listed as up"
    host.on("/usr/local/lib/meshctl/ceph-ask *")
    world.config |= (short_lease := {(SHORT.who, SHORT.name): SHORT.value})
    await osds.recover(NODE1, host, cluster)
    assert world.config == {}
    assert [osd["up"] for osd in world.osds.values()] == [1, 0, 0]
    assert {name: pool["min_size"] for name, pool in world.pools.items()} == {"incus": 1, ".mgr": 1}
    assert json.loads(world.keys[ceph.MIN_SIZE_KEY]) == {"incus": 2, ".mgr": 2}
    assert (await osds.quorum_status(NODE1, host, cluster)).state is QuorumState.STANDALONE
    host.ran.clear()
    await osds.recover(NODE1, host, cluster)
    assert host.ran == []

    # The pools are left alone meanwhile, although the topology wants two copies to continue with.
    hosts = [host, *(CephHost(name=node.name, world=world) for node in (NODE2, NODE3))]
    whole = cluster_of(TRIANGLE, hosts)
    pools, health = CephPoolRole(TRIANGLE), CephHealthRole(TRIANGLE)
    await pools.apply(NODE1, host, whole)
    assert await pools.verify(whole) == []
    assert world.pools["incus"]["min_size"] == 1
    await health.apply(NODE1, host, whole)
    assert {name: pool["min_size"] for name, pool in world.pools.items()} == {"incus": 2, ".mgr": 2}
    assert ceph.MIN_SIZE_KEY not in world.keys
    assert world.config == short_lease
    assert await pools.verify(whole) == []


async def test_what_pools_wanted_before_survives_a_killed_run() -> None:
    world = Lost()
    world.keys[ceph.MIN_SIZE_KEY] = '{"incus": 2}'
    world.pools["incus"]["min_size"] = 1
    host = survivor_with_osd(world)
    await offered("ceph_osd", Recovery).recover(NODE1, host, lost(host))
    assert json.loads(world.keys[ceph.MIN_SIZE_KEY]) == {"incus": 2, ".mgr": 2}


async def test_a_note_that_cannot_be_read_is_not_overwritten() -> None:
    class Unreadable(Lost):
        def on_config_key_get(self, _: dict[str, Any]) -> tuple[int, str]:
            return -errno.ETIMEDOUT, ""

    world = Unreadable()
    world.keys[ceph.MIN_SIZE_KEY] = '{"incus": 2}'
    world.pools["incus"]["min_size"] = 1
    host = survivor_with_osd(world)
    with pytest.raises(CommandError, match="config-key get"):
        await offered("ceph_osd", Recovery).recover(NODE1, host, lost(host))
    assert world.keys[ceph.MIN_SIZE_KEY] == '{"incus": 2}'


async def test_an_osd_that_waits_for_itself_since_it_stalled_is_freed() -> None:
    world = Lost()
    host = survivor_with_osd(world)
    osds, cluster = offered("ceph_osd", Recovery), lost(host)
    await osds.recover(NODE1, host, cluster)
    world.marked.clear()
    world.groups = ["active+undersized+laggy", "active+undersized+laggy", "active+undersized+wait", "active+undersized"]
    await osds.recover(NODE1, host, cluster)
    assert world.groups == ["active+undersized"]
    assert world.marked == [["0"]]


class Lost(World):
    """Two of three hosts are gone, and nobody has told the monitors."""

    def __init__(self) -> None:
        self.groups = ["active+undersized+degraded"]
        self.marked: list[list[str]] = []
        super().__init__(status={"health": {"status": "HEALTH_OK", "checks": {}}, "pgmap": {}})
        for osd in range(3):
            self.add_osd(osd)
        for name, application in (("incus", "rbd"), (".mgr", "mgr")):
            self.pools[name] = {"size": 3, "min_size": 2, "application_metadata": {application: {}}}

    def on_osd_tree(self, _: dict[str, Any]) -> dict[str, Any]:
        return {"nodes": [{"type": "host", "name": f"node{i + 1}", "children": [i]} for i in range(3)]}

    def on_osd_down(self, command: dict[str, Any]) -> str:
        self.marked.append(command["ids"])
        for osd in self.osds.values():
            if str(osd["osd"]) in command["ids"]:
                osd["up"] = 0
        return ""

    def on_pg_dump(self, _: dict[str, Any]) -> dict[str, Any]:
        state = self.groups.pop(0) if len(self.groups) > 1 else self.groups[0]
        return {"pg_stats": [{"pgid": "1.0", "state": state, "acting": [0]}]}

    def on_status(self, _: dict[str, Any]) -> dict[str, Any]:
        states = [{"state_name": "active+clean", "count": 33}]
        return {
            "health": {"status": "HEALTH_OK", "checks": {}},
            "pgmap": {"pgs_by_state": states, "num_pools": 9, "num_pgs": 33},
        }


async def test_each_database_is_founded_anew_once() -> None:
    host = Survivor(name="node1")
    host.alone("nb")  # a killed run had come as far
    databases, cluster = offered("ovn", Recovery), lost(host)
    host.on("systemctl *")
    host.on("sh -c # The database file *", then=lambda: host.alone("sb"))
    host.on("ovn-appctl * connection-status", "not connected")

    def connected() -> None:
        host.on("ovn-appctl * connection-status", "connected")

    host.on("ovn-appctl * sb-cluster-state-reset", then=connected)
    await databases.recover(NODE1, host, cluster)
    founded = [line for line in host.ran if line.startswith("sh -c # The database")]
    assert [line.split(" sh ")[-1] for line in founded] == [
        "/var/lib/ovn/ovnsb_db.db ssl:10.50.1.1:6644 /var/lib/meshctl/before-recover --election-timer=1000"
    ]
    assert (await databases.quorum_status(NODE1, host, cluster)).state is QuorumState.STANDALONE
    host.active |= UNITS
    host.ran.clear()
    await databases.recover(NODE1, host, cluster)
    assert host.ran == []


UNITS = {f"{name}.service" for name in ("ovn-ovsdb-server-nb", "ovn-ovsdb-server-sb", "ovn-northd", "ovn-controller")}


async def test_incus_goes_on_with_one_voter() -> None:
    host = Survivor(name="node1")
    incus, cluster = offered("incus", Recovery), lost(host)

    def done() -> None:
        host.on("python3 -c *raft_nodes*", "10.50.1.1:8443\n").on("incus query *", MEMBER)

    host.on("sh -c # Makes this host*", then=done)
    await incus.recover(NODE1, host, cluster)
    assert host.ran[0].endswith(f"sh 10.50.1.1:8443 /var/lib/meshctl/before-recover {database.RAFT_NODES}")
    await incus.recover(NODE1, host, cluster)
    assert len(host.ran) == 1


async def test_an_unknown_answer_of_incus_is_no_lost_quorum() -> None:
    """Whoever took it for one would give up members that live."""
    host = Survivor(name="node1").on("incus query *", "{}")
    with pytest.raises(ParseError):
        await offered("incus", Recovery).quorum_status(NODE1, host, lost(host))


async def test_the_backup_comes_first_and_one_that_cannot_be_written_ends_it(tmp_path: Path) -> None:
    host = Survivor(name="node1")
    events: list[Event] = []
    operation = RecoverCluster(MONITORS_LOST, BackupCluster(tmp_path / "nowhere" / "b", Envelope(PLAIN, "x")))
    with pytest.raises(UsageError, match="can't be written"):
        await operation.run(session(lost(host), events))
    assert (host.ran, events) == ([], [])


async def test_a_quorum_that_comes_back_meanwhile_ends_it() -> None:
    host = Survivor(name="node1", world=World(refused={"mgr stat": 110, "osd dump": 110}))
    host.mon = mon("node1", "node2")
    events: list[Event] = []
    operation = RecoverCluster(MONITORS_LOST)
    report = await operation.run(session(lost(host), events))
    assert report.refused
    assert "node1, node2 have a quorum" in report.results[0].problems[0].what
    assert host.ran == []
    assert [type(event) for event in events].count(RunFinished) == 1
    told = {"schema": "meshctl/recover/1", **as_json(report), **operation.as_json()}
    assert check(json.dumps(told), "meshctl/recover/1")["given_up"] == ["node2", "node3"]
    check(json.dumps({**told, **as_json(finished())}), "meshctl/recover/1")


async def test_a_layer_is_recovered_and_the_dead_are_forgotten(roles: list[Role]) -> None:
    host = Survivor(name="node1", world=Monitors())
    host.on("sh -c # The monitor *", then=lambda: setattr(host, "mon", mon("node1", of=("node1",))))
    operation = RecoverCluster(MONITORS_LOST)
    events: list[Event] = []
    report = await operation.run(session(lost(host), events, [role for role in roles if role.name == "ceph_mon"]))
    assert [(result.step.id, str(result.state)) for result in report.results] == [
        ("alone@node1", "ok"),
        ("ceph_mon.recover@node1", "changed"),
        ("ceph_mon.remove-from@node2", "ok"),
        ("ceph_mon.remove-from@node3", "ok"),
    ]
    assert "node2, node3: never start the old machines again" in report.notes[-1]


class Monitors(World):
    """After the monmap was edited."""

    def on_quorum_status(self, _: dict[str, Any]) -> dict[str, Any]:
        return {"monmap": {"mons": [{"name": "node1"}]}, "quorum_names": ["node1"]}


def test_the_ssh_keys_of_those_given_up_are_forgotten(tmp_path: Path) -> None:
    options = Options(state_dir=tmp_path / "state")
    state = options.state(TRIANGLE)
    names = [TRIANGLE.nodes[0].management, NODE2.management, f"[{NODE3.management}]:2222"]
    lines = [f"{name} ssh-ed25519 AAAA\n" for name in names]
    state.write_secret("known_hosts", "".join(lines).encode())
    forget_keys(options, TRIANGLE, [NODE2.management, NODE3.management])
    assert state.read_secret("known_hosts") == lines[0].encode()
