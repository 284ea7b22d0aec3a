"""Incus on a host that goes away for a while, and comes back."""

import errno
import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, RefusedError, WaitError
from meshctl.host.base import Result
from meshctl.roles.incus import maintenance, tunnels
from tests.clusters import cluster_of
from tests.fakes.incus import QEMU_CHECK
from tests.fakes.incus_daemons import IncusDaemons
from tests.fakes.maintenance_host import MaintenanceHost
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
NODE3 = TRIANGLE.nodes[2]
EVACUATE = "incus cluster evacuate -q --force --action=stop node3"
RESTORE = "incus cluster restore -q --force node3"


@dataclass
class Member(MaintenanceHost):
    """All share what the database says of the members."""

    status: dict[str, str] = field(default_factory=dict)
    ceph: dict = field(default_factory=lambda: {"config-key get": OSError(errno.ENOENT, "no such key")})
    daemons: IncusDaemons = field(default_factory=IncusDaemons)
    late: int = 0
    """So many times yet all look Offline."""
    unheard: int = 0
    """So many times yet this one's heartbeat is old."""
    pool: str = "Created"
    """Its status on this member."""
    instances: dict[str, str] = field(default_factory=dict)
    """Running ones and where they are; the same for all hosts."""
    moving: list[str] = field(default_factory=list)
    """Instances that an operation still moves: one is gone each time somebody asks for operations."""
    group: bool = False
    """Whether OVN has meshctl's gateway group."""
    sessions: list[str] = field(default_factory=list)
    """What BFD says of one tunnel before it is up at both ends."""

    def __post_init__(self):
        super().__post_init__()
        self.on("sh -c *version is behind*", status=1).on(QEMU_CHECK, status=1)

    def _answer(self, argv: Sequence[str], ok: Collection[int] | None) -> Result:
        words = list(argv)
        if words[:2] == ["incus", "query"]:
            sql = words[-1] == "/internal/sql"
            said = self.daemons.internal_sql(words[-2]) if sql else json.dumps(self._query(words[-1]))
            return Result(tuple(words), 0, said, "")
        if tuple(words) == maintenance.FRESH:
            self.unheard -= self.unheard > 0
            heard = [name for name in self.status if name != self.name or not self.unheard]
            return Result(tuple(words), 0, json.dumps({"rows": [[name] for name in heard]}), "")
        if words[0] in {"ovn-nbctl", "ovs-vsctl"}:
            return Result(tuple(words), 0, self._ovn(words), "")
        if words[:2] == ["incus", "cluster"]:
            self._move(words[2], words[-1])
            return Result(tuple(words), 0, "", "")
        if words == ["systemctl", "restart", "incus.service"]:
            self.pool = "Created"
            return Result(tuple(words), 0, "", "")
        if words[:2] == ["systemctl", "stop"] and "incus.service" in words:
            assert self.name not in self.instances.values(), "it would stop them"
        return super()._answer(argv, ok)

    def _ovn(self, words: list[str]) -> str:
        if tuple(words) == tunnels.SESSIONS:
            up = "remote_state=up state=up"
            return f"{up}\n\n{self.sessions.pop() if self.sessions else up}\n" * self.group
        assert not ("create" in words and self.group), "constraint violation"
        self.group = "create" in words or (self.group and "destroy" not in words)
        return f"meshctl-restore-{self.name}" * self.group

    @property
    def changed(self) -> list[str]:
        """What was run, but for OVN and the marks on instances."""
        return [command for command in self.ran if not command.startswith(("ovn-nbctl", "incus query"))]

    def _query(self, path: str) -> object:
        if "/operations" in path:
            if not self.moving:
                return {}
            self.instances[self.moving.pop()] = "node1"
            return {"running": [{"description": "Evacuating cluster member", "location": "node3"}]}
        if "/storage-pools" in path:
            pool = {"name": "remote", "driver": "ceph", "locations": [], "config": {}, "used_by": []}
            return {"status": self.pool} if "target" in path else [{**pool, "status": "Created"}]
        return [self._entry(name) for name in self.status]

    def _move(self, verb: str, name: str) -> None:
        """As Incus does: it refuses what it takes for done or begun."""
        begun = {"evacuate": {"Evacuated", "Evacuating"}, "restore": {"Online", "Restoring"}}[verb]
        assert self.status[name] not in begun, "Cluster member is already in requested state"
        assert verb == "evacuate" or not self.unheard, "Target cluster member is offline"
        self.status[name] = "Evacuated" if verb == "evacuate" else "Online"
        for instance in self.instances:
            self.instances[instance] = "node1" if verb == "evacuate" else name

    def _entry(self, name: str) -> dict[str, object]:
        self.late -= self.late > 0 and name == "node1"
        status = "Offline" if self.late else self.status[name]
        return {"server_name": name, "status": status, "roles": [], "url": f"https://{name}"}

    async def until(self, what, probe, *, timeout, every=0.2):  # type: ignore[no-untyped-def]  # noqa: ASYNC109
        await super().until(what, probe, timeout=min(timeout, 1.0), every=min(every, 0.001))


@pytest.fixture
def hosts() -> list[Member]:
    status = {node.name: "Online" for node in TRIANGLE.nodes}
    units = dict.fromkeys(maintenance.UNITS, "active")
    instances: dict[str, str] = {}
    moving: list[str] = []
    return [
        Member(name=node.name, status=status, units=dict(units), instances=instances, moving=moving)
        for node in TRIANGLE.nodes
    ]


@pytest.fixture
def mesh(hosts: list[Member]) -> Cluster:
    return cluster_of(TRIANGLE, hosts)


@pytest.mark.parametrize("late", [0, 3], ids=["all online", "all look offline at first"])
async def test_instances_move_before_the_daemon_stops(hosts: list[Member], mesh: Cluster, late: int) -> None:
    """All look offline for some seconds after a leader's death; without the move, instances die with their host."""
    hosts[0].late = late
    await maintenance.drain(NODE3, hosts[2], mesh)
    assert hosts[0].ran == [EVACUATE]
    assert hosts[2].ran == [f"systemctl stop {' '.join(maintenance.UNITS)}"]
    await maintenance.drain(NODE3, hosts[2], mesh)
    assert (len(hosts[0].ran), len(hosts[2].ran)) == (1, 1)


async def test_a_member_that_has_missed_its_heartbeats_is_marked_all_the_same(hosts, mesh):
    hosts[0].status["node3"] = "Offline"
    await maintenance.drain(NODE3, hosts[2], mesh)
    assert hosts[0].daemons.sql("SELECT name FROM nodes WHERE state = 2") == [[("node3",)]]


async def test_what_stopped_comes_back(hosts: list[Member], mesh: Cluster) -> None:
    await maintenance.drain(NODE3, hosts[2], mesh)
    hosts[2].ran.clear()
    await maintenance.restore(NODE3, hosts[2], mesh)
    start = "systemctl start incus.socket incus-user.socket incus-startup.service incus.service"
    assert hosts[2].changed == [start, RESTORE]
    assert set(hosts[2].units.values()) == {"active"}
    hosts[2].ran.clear()
    await maintenance.restore(NODE3, hosts[2], mesh)
    assert hosts[2].ran == []


async def test_a_member_is_checked_while_incus_is_stopped_on_a_drained_host(
    hosts: list[Member], mesh: Cluster, monkeypatch
) -> None:
    """A run that was killed leaves node1 drained, and the next run first checks the other members."""

    def stopped(path):
        raise CommandError("node1", ["incus", "query", path], 1, "Error: connection refused")

    monkeypatch.setattr(hosts[0], "_query", stopped)
    await maintenance.restore(NODE3, hosts[2], mesh)
    assert hosts[2].changed == []
    monkeypatch.setattr(hosts[1], "_query", stopped)
    with pytest.raises(WaitError, match="connection refused"):
        await maintenance.restore(NODE3, hosts[2], mesh)


async def test_a_member_that_has_missed_an_upgrade_is_refused_at_once(hosts: list[Member], mesh: Cluster) -> None:
    hosts[2].on("sh -c *version is behind*", "Error: This cluster member's version is behind, please upgrade\n")
    with pytest.raises(RefusedError, match="older than the Incus of the other members") as refused:
        await maintenance.restore(NODE3, hosts[2], mesh)
    assert "meshctl upgrade" in refused.value.advice


async def test_a_member_is_a_gateway_again_when_both_ends_trust_its_tunnels(hosts: list[Member], mesh: Cluster) -> None:
    hosts[0].status["node3"] = "Evacuated"
    hosts[2].sessions = ["remote_state=init state=up", "remote_state=up state=init", ""]
    await maintenance.restore(NODE3, hosts[2], mesh)
    assert hosts[2].sessions == []
    assert hosts[2].ran.index(RESTORE) == 2
    assert not hosts[2].group


async def test_a_tunnel_that_stays_down_keeps_no_instance_away(hosts: list[Member], mesh: Cluster) -> None:
    hosts[0].status["node3"] = "Evacuated"
    hosts[2].sessions = ["remote_state=down state=down"] * 10**5
    await maintenance.restore(NODE3, hosts[2], mesh)
    assert hosts[2].changed == [RESTORE]


@pytest.mark.parametrize("status", ["Evacuated", "Online"])
async def test_the_gateway_group_of_an_interrupted_run_goes(hosts: list[Member], mesh: Cluster, status: str) -> None:
    hosts[0].status["node3"], hosts[2].group = status, True
    await maintenance.restore(NODE3, hosts[2], mesh)
    assert not hosts[2].group


async def test_incus_that_started_before_ceph_is_restarted_first(hosts: list[Member], mesh: Cluster) -> None:
    await maintenance.drain(NODE3, hosts[2], mesh)
    hosts[2].pool = "Unavailable"
    await maintenance.restore(NODE3, hosts[2], mesh)
    assert hosts[2].changed[-2:] == ["systemctl restart incus.service", RESTORE]


async def test_incus_that_found_qemu_too_slow_is_restarted_first(hosts: list[Member], mesh: Cluster) -> None:
    await maintenance.drain(NODE3, hosts[2], mesh)
    hosts[2].on(QEMU_CHECK, "QEMU failed to run feature checks")
    await maintenance.restore(NODE3, hosts[2], mesh)
    assert hosts[2].changed[-2:] == ["systemctl restart incus.service", RESTORE]


async def test_instances_wait_until_the_cluster_has_heard_of_their_host(hosts: list[Member], mesh: Cluster) -> None:
    """As after a quick restart: the others would refuse to hand them back to a member that is offline for them."""
    await maintenance.drain(NODE3, hosts[2], mesh)
    hosts[2].unheard = 3
    await maintenance.restore(NODE3, hosts[2], mesh)
    assert hosts[2].changed[-1] == RESTORE


async def test_nothing_stops_while_the_database_says_nothing(hosts: list[Member], mesh: Cluster) -> None:
    hosts[0].late = 10**9
    with pytest.raises(WaitError, match="Incus' database"):
        await maintenance.drain(NODE3, hosts[2], mesh)
    assert hosts[0].ran == hosts[2].ran == []


async def test_a_daemon_that_still_moves_instances_goes_on(hosts: list[Member], mesh: Cluster) -> None:
    """As after Ctrl-C and another try: Incus says Evacuated from the first second on."""
    hosts[0].status["node3"] = "Evacuated"
    hosts[0].instances.update(a="node3", b="node3")
    hosts[0].moving.extend(["a", "b"])
    await maintenance.drain(NODE3, hosts[2], mesh)
    assert hosts[0].ran == []
    assert hosts[2].ran == [f"systemctl stop {' '.join(maintenance.UNITS)}"]


@pytest.mark.parametrize(
    ("status", "commands"),
    [("Evacuated", []), ("Evacuating", [RESTORE, EVACUATE]), ("Restoring", [EVACUATE])],
)
async def test_an_evacuation_that_a_dead_daemon_left_behind_is_completed(
    hosts: list[Member], mesh: Cluster, status: str, commands: list[str]
) -> None:
    hosts[0].status["node3"] = status
    await maintenance.drain(NODE3, hosts[2], mesh)
    assert hosts[0].changed == commands


@pytest.mark.parametrize(("status", "commands"), [("Evacuating", [RESTORE]), ("Restoring", [EVACUATE, RESTORE])])
async def test_a_state_that_a_dead_daemon_left_behind_is_undone(
    hosts: list[Member], mesh: Cluster, status: str, commands: list[str]
) -> None:
    hosts[0].status["node3"] = status
    await maintenance.restore(NODE3, hosts[2], mesh)
    assert hosts[2].changed == commands
    assert hosts[0].status["node3"] == "Online"
