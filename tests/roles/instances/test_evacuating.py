"""Draining and restoring a host, with the real planner and the real mover on a simulated Incus."""

import json
import sqlite3
from dataclasses import asdict, dataclass, replace

import pytest

from meshctl.agent import database, mover, poweroff
from meshctl.agent.guard import publishing
from meshctl.agent.instances import capacity, expected, marks, moving
from meshctl.agent.instances.capacity import GIB, Reservation
from meshctl.contract.maintenance import Action
from meshctl.errors import CommandError, HostError, RefusedError
from meshctl.host.base import Result
from meshctl.operations.shutdown import reachable_cluster
from meshctl.roles.instances import maintenance, membership, service, shutdown
from meshctl.services.ceph import ASK
from meshctl.services.systemd import agent
from tests.clusters import cluster_of
from tests.fakes.incus_daemons import IncusDaemons
from tests.fakes.maintenance_host import MaintenanceHost
from tests.fakes.system import SimulatedSystem
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
NODE3 = TRIANGLE.nodes[2]
LOCAL = {"root": {"type": "disk", "path": "/", "pool": "local"}}
HOST_DIRECTORY = {"data": {"type": "disk", "path": "/data", "source": "/srv"}}


@dataclass
class Member(MaintenanceHost):
    """A host with 100 GiB of disk. Every local instance has 10 GiB."""

    daemons: IncusDaemons = None
    free: int = 90 * GIB
    dead: bool = False
    refusals_until_restart: int = -1

    def _answer(self, argv, ok):
        words = list(argv)
        if words[0] in {"systemctl", ASK}:
            return super()._answer(argv, ok)
        return Result(tuple(words), 0, self._output(words), "")

    def _output(self, words):
        if words[-1] == expected.PROCESSES:
            return "\n".join(self.daemons.running.intersection(self.daemons.on(self.name)))
        if self.dead and words[0] == "incus":
            self.refusals_until_restart -= 1
            self.dead = self.refusals_until_restart != 0
            raise CommandError(self.name, words, 1, "connection refused")
        if self.dead and words[0] == "systemd-run":
            self.ceph[words[words.index("move") + 3]] = json.dumps(asdict(mover.Outcome("connection refused")))
            return ""
        if words[0] == "systemd-run":
            action, number, *target = words[words.index("move") + 2 :]
            self.ceph[number] = json.dumps(asdict(mover.handle(self.daemons, action, int(number), *target)))
        if words[0] == "incus":
            return (
                self.daemons.internal_sql(words[-2])
                if words[-1] == "/internal/sql"
                else json.dumps(self._api(words[-1]))
            )
        if words[0] == "df":
            return "Size Avail Source\n" + f"{100 * GIB} {self.free} /dev/sda\n" * 2
        return f"{10 * GIB}\tx\n" if "du -s" in "".join(words) else self.ceph.get(words[-1], "")

    def _api(self, path):
        if "/operations" in path:
            return {"running": self.daemons.member_operations()}
        instances, running = moving.read_inventory(self.daemons).instances, self.daemons.running
        statuses = [
            {"project": one.project, "name": one.name, "status": "Running" if one.name in running else "Stopped"}
            for one in instances
        ]
        return statuses if "/instances" in path else {"config": {}}


class World(IncusDaemons):
    def __init__(self):
        super().__init__()
        self.notes = []
        self.member_operations = list
        monitor = {"config get": {"mon_data_avail_warn": "30"}}
        self.hosts = [
            Member(
                name=node.name,
                daemons=self,
                units={service.UNIT: "active", service.SHUTDOWN_UNIT: "active"},
                ceph=dict(monitor),
                files={**agent.files(), **service.files(TRIANGLE, node), **service.shutdown_files(TRIANGLE, node)},
            )
            for node in TRIANGLE.nodes
        ]
        self.cluster = replace(cluster_of(TRIANGLE, self.hosts), note=self.notes.append)

    async def table(self):
        return {one.instance: one for one in await maintenance.forecast(self.cluster, [NODE3], [NODE3])}

    async def drain(self):
        await maintenance.drain(NODE3, self.hosts[2], self.cluster)

    async def restore(self):
        """What the role incus does to the marks is included."""
        self.sql(*database.hand_over("node3"), *database.claim("node3"))
        await maintenance.restore(NODE3, self.hosts[2], self.cluster)
        await maintenance.bring_back(NODE3, self.hosts[2], self.cluster)

    def marked(self):
        return self.sql("SELECT key FROM instances_config WHERE key LIKE '%origin' OR key LIKE 'user.%'")[0]


@pytest.fixture
def world():
    return World()


async def test_a_tenants_stopped_instance_that_fits_nowhere_does_not_block_the_host(world):
    world.memory(node1=4, node2=4, node3=4)
    world.add_project("shop")
    forged = {"limits.memory": "1TiB", marks.START: marks.PENDING}
    world.add("giant", "node3", vm=True, running=False, config=forged, project="shop")
    await world.drain()
    assert (world.on("node3"), world.running) == (["giant"], {"web", "db"})


async def test_the_table_says_what_happens_to_each_instance_and_why(world):
    world.add("vm", "node3", vm=True)
    world.add("old", "node3", vm=True, config={"migration.stateful": "false"})
    world.add("local", "node3", devices=LOCAL)
    world.add("shelved", "node3", running=False, devices=LOCAL)
    world.add("off", "node3", running=False)
    world.add("bound", "node3", devices=HOST_DIRECTORY)
    rows = {name: (one.action, one.reason, one.size) for name, one in (await world.table()).items()}
    assert rows == {
        "vm": (Action.LIVE, "migration.stateful is enabled", None),
        "old": (Action.RESTART, "migration.stateful is off", None),
        "web": (Action.RESTART, "it is a container", None),
        "db": (Action.RESTART, "it is a container", None),
        "local": (Action.COPY, "its disk is on the local pool local", 10 * GIB),
        "shelved": (Action.STAY, "it is stopped, and its disk is on the local pool local", None),
        "off": (Action.MOVE, "it is stopped", None),
        "bound": (Action.STOP, "its device data belongs to this host", None),
    }
    assert world.done == []


async def test_everything_returns_as_it_was_and_no_mark_remains(world):
    world.add("vm", "node3", vm=True)
    world.add("off", "node3", running=False)
    world.add("bound", "node3", devices=HOST_DIRECTORY)
    before = world.on("node3"), set(world.running)
    await world.drain()
    assert (world.on("node3"), world.running) == (["bound"], {"vm", "web", "db"})
    assert (world.done[0], world.done[-1]) == ("vm live to node2", "stop bound")
    await world.restore()
    assert (world.on("node3"), world.running) == before
    assert "stop vm" not in world.done
    assert world.marked() == []


async def test_an_interrupted_run_continues_and_moves_nothing_back(world):
    world.add("vm", "node1", vm=True, config={marks.INCUS_ORIGIN: "node3"})
    moving.stop(world, next(one for one in moving.read_inventory(world).instances if one.name == "db"))
    world.done.clear()
    await maintenance.drain(NODE3, world.hosts[2], world.cluster)
    assert (world.on("node3"), world.running) == ([], {"vm", "web", "db"})
    assert not [step for step in world.done if "vm" in step]


async def test_what_a_failed_evacuation_by_incus_has_stopped_runs_again(world):
    world.add("local", "node3", devices=LOCAL)
    world.add("arrived", "node1", config={marks.INCUS_ORIGIN: "node3"})
    world.add("manual", "node3", config={"boot.autostart": "false"})
    world.running -= {"db", "local", "arrived", "manual"}
    await world.drain()
    assert (world.on("node3"), world.running) == ([], {"web", "db", "local", "arrived"})


async def test_nothing_moves_while_incus_itself_evacuates_the_host(world):
    moves_at_each_look = []

    def running_twice():
        moves_at_each_look.append(len(world.done))
        running = [{"location": "node3", "description": "Evacuating cluster member"}]
        return running if len(moves_at_each_look) < 3 else []

    world.member_operations = running_twice
    await world.drain()
    assert (moves_at_each_look, world.on("node3")) == ([0, 0, 0], [])


async def test_placement_goes_by_free_memory_and_keeps_instances_apart(world):
    world.memory(node1=4, node2=32, node3=32)
    world.add("ns1", "node2")
    world.add("ns2", "node3")
    world.keep_apart("ns1", "ns2")
    await world.drain()
    assert (world.on("node1"), world.on("node2")) == (["ns2"], ["db", "ns1", "web"])


async def test_it_says_when_instances_cannot_be_kept_apart(world):
    world.add("ns1", "node1")
    world.add("ns2", "node2")
    world.keep_apart("ns1", "ns2", "web")
    assert (await world.table())["web"].neighbours == ("ns1",)
    await world.drain()
    assert "web shares node1 with ns1" in world.notes[0]


async def test_what_does_not_fit_is_refused_before_the_first_move(world):
    world.memory(node1=4, node2=6, node3=32)
    world.add("big", "node3", vm=True, config={"limits.memory": "8GiB"})
    with pytest.raises(RefusedError, match=r"big does not fit elsewhere: .* are 2\.1 GiB short"):
        await world.drain()
    assert world.done == []
    world.configure("big", {"cluster.evacuate": "stop"})
    await world.drain()
    assert world.on("node3") == ["big"]


async def test_a_copy_leaves_the_monitor_its_share_of_the_disk(world):
    world.hosts[0].free, world.hosts[1].free = 39 * GIB, 45 * GIB
    for name in ("first", "second"):
        world.add(name, "node3", devices=LOCAL)
    table = await world.table()
    assert (table["first"].target, table["second"].action) == ("node2", Action.STOP)
    assert "too little free space" in table["second"].reason


def publish_cpu(world, root, host, flags, model="Xeon"):
    """Let a host publish what it reads from a /proc/cpuinfo with these flags."""
    (root / "proc").mkdir(exist_ok=True)
    (root / "proc/meminfo").write_text("MemTotal: 64000000 kB\n")
    cpu = f"vendor_id\t: GenuineIntel\ncpu family\t: 6\nmodel name\t: {model}\nflags\t\t: {flags}\n\n"
    (root / "proc/cpuinfo").write_text(cpu * 2)
    measured = publishing.measure_capacity(SimulatedSystem(root), Reservation(GIB), runs_vms=True)
    world.database.execute("REPLACE INTO nodes_config VALUES (?, ?, ?)", [int(host[-1]), capacity.KEY, str(measured)])


@pytest.mark.parametrize(("after_the_boot", "returns"), [("sse avx ibpb_exit_to_user", True), ("sse", False)])
async def test_an_update_that_changes_the_cpu_flags_restarts_no_machine(world, tmp_path, after_the_boot, returns):
    for node in TRIANGLE.nodes:
        publish_cpu(world, tmp_path, node.name, "sse avx")
    world.add("vm", "node3", vm=True, config={marks.BOOT_STATE: '{"cpu_type":"host"}'})
    await world.drain()
    publish_cpu(world, tmp_path, "node3", after_the_boot)
    await world.restore()
    assert ("vm" in world.on("node3"), "stop vm" in world.done) == (returns, False)


@pytest.mark.parametrize(("flags", "model", "reason"), [("sse", "Xeon", "lacks avx"), ("sse avx", "Core", "differ")])
async def test_a_machine_does_not_move_live_to_a_cpu_that_may_crash_it(world, tmp_path, flags, model, reason):
    publish_cpu(world, tmp_path, "node3", "sse avx")
    for host in ("node1", "node2"):
        publish_cpu(world, tmp_path, host, flags, model)
    world.add("vm", "node3", vm=True, config={marks.BOOT_STATE: '{"cpu_type":"host"}'})
    move = (await world.table())["vm"]
    assert (move.action, move.reason.endswith(reason)) == (Action.RESTART, True)


async def test_a_virtual_machine_prefers_a_host_to_which_it_can_move_live(world):
    world.memory(node2=4, node3=4)
    world.memory(node1=64, vendor="AMD")
    world.add("vm", "node3", vm=True)
    assert (await world.table())["vm"].what == "moves live to node2"
    world.memory(node2=4, runs_vms=False)
    assert (await world.table())["vm"].reason == "node1 has a CPU from a different vendor"


@pytest.mark.parametrize(
    ("threads", "config", "action"),
    [
        ((4, 12), {}, Action.RESTART),
        ((4, 8), {}, Action.LIVE),
        ((0, 0), {}, Action.LIVE),
        ((4, 12), {"limits.cpu": "0-1"}, Action.LIVE),
        ((4, 12), {"volatile.vm.boot_state": '{"version":1,"max_cpus":8}'}, Action.LIVE),
        ((4, 4), {"limits.cpu": "6"}, Action.STOP),
        ((4, 4), {"limits.cpu": "2,4"}, Action.STOP),
    ],
)
async def test_a_virtual_machine_moves_only_in_a_way_that_the_other_cpus_allow(world, threads, config, action):
    world.memory(node3=32, threads=8)
    world.memory(node1=64, threads=threads[0])
    world.memory(node2=32, threads=threads[1])
    world.add("vm", "node3", vm=True, config=config)
    assert (await world.table())["vm"].action is action


async def test_a_live_migration_that_has_crashed_its_guest_is_not_repeated(world):
    world.add("vm", "node3", vm=True)
    real, attempts = world.does, []

    def crash(what, **options):
        if what.startswith("vm live"):
            attempts.append(what)
            world.running.remove("vm")
            raise OSError("the target cannot load the state")
        real(what, **options)

    world.does = crash
    with pytest.raises(HostError, match="the live migration of vm failed, so it has restarted on this host"):
        await world.drain()
    assert (len(attempts), "vm" in world.running) == (1, True)


async def test_an_instance_whose_copy_has_its_address_is_not_stopped(world):
    nic = {"eth0": {"type": "nic", "network": "overlay", "ipv4.address": "10.20.1.201"}}
    world.add("app-test", "node1", running=False, devices=nic)
    world.add("app", "node3", devices=nic)
    reason = "app would not start again, because app-test also has its fixed address 10.20.1.201; "
    with pytest.raises(RefusedError, match=f"{reason}`incus config device set app-test eth0 ipv4.address=`"):
        await world.drain()
    assert world.done == []
    assert "will not start again" in {one.instance: one for one in await shutdown.forecast(world.cluster)}["app"].reason


async def test_a_guest_that_had_to_be_killed_is_named(world):
    world.failing, longer = {"stop db"}, "incus config set db boot.host_shutdown_timeout=600"
    await world.drain()
    assert world.notes == [f"db did not shut down within 120 s and was killed. To increase the timeout, run `{longer}`"]
    assert world.running == {"web", "db"}


async def test_the_note_about_a_tenants_killed_guest_names_what_the_longer_timeout_needs(world):
    world.add_project("shop")
    world.add("till", "node3", project="shop")
    world.failing = {"stop till"}
    await world.drain()
    (note,) = world.notes
    assert "only if the project allows `containers.lowlevel`" in note


async def test_an_instance_with_a_backup_record_waits_and_blocks_nothing(world):
    world.sql("INSERT INTO instances_backups VALUES (1, 'db/backup0')")
    await world.drain()
    assert (world.on("node3"), world.running) == (["db"], {"web"})
    assert "incus query -X DELETE '/1.0/instances/db/backups/backup0?project=default'" in world.notes[0]


async def test_an_instance_that_starts_nowhere_else_waits_on_its_host(world):
    world.failing = {"start db on node1", "start db on node2"}
    await world.drain()
    assert (world.on("node3"), world.running) == (["db"], {"web"})
    assert (
        "db is stopped until node3 is restored: the migration to node2 failed: "
        "the instance does not start on the target" in world.notes[0]
    )
    await world.restore()
    assert (world.on("node3"), world.running, world.marked()) == (["db", "web"], {"web", "db"}, [])


def test_a_move_waits_until_incus_has_connected_to_a_member_that_has_returned():
    daemons = IncusDaemons()
    daemons.unconnected = ["Incus: Server isn't ready yet"]
    assert mover.handle(daemons, "restart", 1, "node1").error == ""
    assert (daemons.unconnected, len(daemons.on("node1")), daemons.running) == ([], 1, {"web", "db"})


def test_an_instance_is_not_stopped_for_a_target_that_cannot_be_reached():
    daemons = IncusDaemons()
    daemons.unconnected = ["Incus: connection refused"]
    assert (mover.handle(daemons, "restart", 1, "node1").error, daemons.done) == ("connection refused", [])


def test_an_instance_that_has_started_is_not_moved_back_when_the_database_fails():
    daemons = IncusDaemons()
    daemons.database.execute(
        "CREATE TRIGGER locked BEFORE DELETE ON instances_config BEGIN SELECT RAISE(FAIL, 'locked'); END"
    )
    real = daemons.sql

    def sql(*statements):
        try:
            return real(*statements)
        except sqlite3.IntegrityError as error:
            raise OSError(error) from error

    daemons.sql = sql
    outcome = mover.handle(daemons, "restart", 1, "node1")
    assert outcome.error == "the instance runs on node1, but its state could not be recorded: locked"
    assert (len(daemons.on("node1")), daemons.running) == (1, {"web", "db"})


def test_an_instance_that_a_booting_incus_starts_first_is_no_failure():
    daemons = IncusDaemons()
    assert mover.handle(daemons, "stop", 1).error == ""
    real = daemons.incus

    def incus(method, path, body=None, seconds=0):
        answer = real(method, path, body, seconds)
        if method == "PUT":
            raise OSError("Incus: The instance is already running")
        return answer

    daemons.incus = incus
    assert mover.handle(daemons, "start", 1).error == ""
    assert daemons.running == {"web", "db"}
    assert not any(marks.START in one.config for one in moving.read_inventory(daemons).instances)


async def test_an_instance_that_does_not_start_again_blocks_no_restoration(world):
    for name in ("broken", "sound"):
        world.add(name, "node3", devices=HOST_DIRECTORY)
    await world.drain()
    world.failing = {"start broken"}
    await world.restore()
    assert world.running == {"sound", "web", "db"}
    assert (
        world.notes[-1] == "broken does not start on node3: start broken. Fix the cause, then run `incus start broken`"
    )


async def test_a_live_migration_that_fails_is_tried_on_another_host(world):
    world.add("vm", "node3", vm=True)
    world.failing = {"vm live to node1"}
    await world.drain()
    assert "vm" in world.on("node2")
    assert "stop vm" not in world.done


async def test_a_tenant_over_its_quota_does_not_block_the_evacuation(world):
    def refuse_move(_method, path, _body, _seconds):
        raise OSError(f'Incus: Reached maximum aggregate value "20GiB" for "limits.disk" in {path}')

    world.add_project("shop")
    world.add("vm", "node3", vm=True, project="shop")
    world.begin = refuse_move
    await world.drain()
    assert "vm" not in world.running
    assert any(note.startswith("shop/vm is stopped until node3 is restored") for note in world.notes)


async def test_an_evacuation_that_is_given_up_leaves_everything_running(world):
    world.add("vm", "node3", vm=True)
    world.add("bound", "node3", devices=HOST_DIRECTORY)
    world.failing = {"vm live to node1", "vm live to node2", "db to node1", "db to node2"}
    with pytest.raises(HostError, match="the live migration of vm failed, so it still runs on this host") as raised:
        await world.drain()
    assert (world.on("node3"), world.running) == (["bound", "db", "vm"], {"bound", "db", "vm", "web"})
    assert "stop vm" not in world.done
    assert "incus config set vm cluster.evacuate=migrate" in raised.value.advice
    world.configure("vm", {"cluster.evacuate": "migrate"})
    await world.drain()
    assert world.on("node3") == ["bound", "db"]


async def test_a_host_that_cannot_map_an_image_gets_no_instance(world):
    await world.drain()
    world.failing = {"map"}
    with pytest.raises(HostError, match="cannot map a Ceph image"):
        await world.restore()
    assert (world.on("node3"), world.running) == ([], {"web", "db"})


async def test_an_instance_that_cannot_return_keeps_running_where_it_is(world):
    await world.drain()
    world.failing = {"start db on node3"}
    await world.restore()
    assert (world.on("node3"), world.running) == (["web"], {"web", "db"})
    assert "db stays on node2 instead of returning to node3" in world.notes[0]


async def test_a_host_that_leaves_gives_up_stopped_local_instances_and_stops_nothing(world):
    world.add("shelved", "node3", running=False, devices=LOCAL)
    world.add("bound", "node3", devices=HOST_DIRECTORY)
    await membership.leave(NODE3, world.hosts[2], world.cluster)
    assert (world.on("node3"), world.running) == (["bound"], {"bound", "web", "db"})
    await membership.purge_name(NODE3, world.cluster)
    assert world.marked() == []


async def test_a_shutdown_stops_all_instances_in_one_order_and_lets_the_hosts_wait_for_each_other(world):
    world.add("proxy", "node1", config={"boot.autostart.priority": "3"})
    world.add("off", "node1", running=False)
    assert [one.instance for one in await shutdown.forecast(world.cluster)] == ["db", "proxy", "web"]
    await shutdown.shut_down(world.cluster)
    assert (world.done, world.marked()) == (["stop db", "stop proxy", "stop web"], [])
    assert {one.name for one in moving.read_inventory(world).instances if one.running} == {"db", "proxy", "web"}
    assert list(poweroff.read_other_members(world, "node1").awaited(1000)) == ["node2", "node3"]


async def test_a_shutdown_is_refused_while_a_host_that_cannot_be_reached_runs_instances(world):
    hosts = {name: host for name, host in world.cluster.hosts.items() if name != "node3"}
    with pytest.raises(RefusedError, match="unreachable over SSH but still runs web"):
        await shutdown.shut_down(reachable_cluster(replace(world.cluster, hosts=hosts)))
    assert world.done == []


@pytest.mark.parametrize("drained", ["node1", "node3"])
async def test_the_table_says_that_a_healed_instance_returns(world, drained):
    world.add("healed", "node3", config={marks.ORIGIN: "node1"})
    node = TRIANGLE.node(drained)
    moves = await maintenance.forecast(world.cluster, [node], [node])
    assert [one.what for one in moves if one.instance == "healed"] == ["returns to node1 (restart)"]
    assert not any(one.what.startswith("returns") for one in moves if one.instance != "healed")


@pytest.mark.parametrize("running", [{"web", "db"}, set()])
@pytest.mark.parametrize("step", [maintenance.drain, membership.leave])
async def test_a_host_whose_incus_is_dead_is_refused_whether_or_not_its_guests_still_run(world, step, running):
    world.hosts[2].dead, world.running = True, running
    with pytest.raises(RefusedError, match="Incus does not answer, so it cannot move or stop web, db"):
        await step(NODE3, world.hosts[2], world.cluster)
    with pytest.raises(RefusedError):
        await world.table()
    assert (world.hosts[2].ran, world.notes) == ([], [])


async def test_a_crash_of_incus_uses_up_no_attempt(world):
    world.memory(node1=32, node2=32, node3=32)
    world.sql("UPDATE nodes SET state = 2 WHERE name = 'node2'")  # Only one target is left.
    source = world.hosts[2]
    world.member_operations = lambda: setattr(source, "dead", True) or []
    source.refusals_until_restart = 3
    await world.drain()
    assert (world.on("node3"), world.running) == ([], {"web", "db"})
    assert world.notes == ["Incus on node3 has restarted during the evacuation, so moves were repeated"]


async def test_an_incus_that_dies_after_the_first_check_ends_the_evacuation(world):
    world.hosts[2].slow = 0.01
    world.member_operations = lambda: setattr(world.hosts[2], "dead", True) or []
    with pytest.raises(RefusedError, match="Incus does not answer"):
        await world.drain()
    assert (world.running, world.notes) == ({"web", "db"}, [])


async def test_a_guest_that_does_not_stop_ends_the_evacuation(world):
    world.add("bound", "node3", devices=HOST_DIRECTORY)
    world.failing = {"stop bound", "kill bound"}
    with pytest.raises(HostError, match="bound does not stop"):
        await world.drain()
    assert (world.running, world.notes) == ({"web", "db", "bound"}, [])


async def test_an_evacuation_can_be_repeated_after_it_has_stopped_incus(world):
    world.add("bound", "node3", devices=HOST_DIRECTORY)
    await world.drain()
    world.sql(*database.hand_over("node3"), "UPDATE nodes SET state = 2 WHERE name = 'node3'")
    world.hosts[2].dead = True
    await world.drain()


async def test_a_shutdown_stops_nothing_while_guests_run_on_a_host_whose_incus_is_dead(world):
    world.add("proxy", "node1")
    world.sql(database.expire_heartbeat("node3", 1000))
    world.hosts[2].dead = True
    with pytest.raises(RefusedError, match="Incus does not answer"):
        await shutdown.shut_down(world.cluster)
    assert world.done == []
