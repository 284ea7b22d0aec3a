"""The rules by which the guard cancels a live migration, kills a waiting QEMU, and undoes the target's writes."""

import pytest

from meshctl.agent.guard import volumes
from meshctl.agent.guard.migrations import ABANDONED, GRACE, PROGRESS, STALLED, Migrations
from meshctl.agent.instances.moving import MIGRATING
from tests.fakes.migrations import CANCEL, World
from tests.fakes.system import SimulatedSystem

RECEIVING = "Creating instance"


@pytest.fixture
def world():
    world = World()
    world.killed = []
    world.kill, world.reaches = world.killed.append, lambda _address: True
    return world


@pytest.fixture
def volume(world):
    return world.volumes[0]


def alert(world):
    world.guard.check_volumes(world.volumes, alerted=True)


def place_on(world, number):
    world.database.execute("UPDATE instances SET node_id = ? WHERE name = 'vm'", [number])


def begin_to_receive(world):
    """Let node2 migrate `vm` to this host. The source's operation is the last one."""
    place_on(world, 2)
    world.guard = Migrations("node1", world)
    world.operation("vm", RECEIVING, "node1")
    world.operation("vm", MIGRATING, "node2")
    world.passes(1)


@pytest.mark.parametrize(
    ("description", "error"), [(MIGRATING, "an earlier attempt has failed"), ("Executing command", "")]
)
def test_an_operation_that_moves_nothing_does_not_keep_a_volume_from_being_prepared(world, volume, description, error):
    world.operation("vm", description, "node1", error)
    volume.pid += 1
    world.passes(1)
    assert (volume.steps[-1], volume.state) == ("empty_journal", "ready")


@pytest.mark.parametrize("is_migrating", [False, True])
def test_the_volume_of_a_machine_without_qemu_is_only_flushed(world, volume, is_migrating):
    if is_migrating:
        world.operation("vm", MIGRATING, "node1")
    volume.pid = 0
    world.passes(ABANDONED + 2)
    assert (volume.steps, world.killed) == (["flush"], [])


def test_a_prepared_volume_is_not_prepared_again(world, volume):
    alert(world)
    assert volume.steps == ["flush"]


def test_a_migration_that_sends_just_enough_is_not_cancelled(world):
    world.migrate("vm")
    world.sent += PROGRESS
    world.passes(STALLED)
    assert world.done == []


def test_the_failure_of_a_target_that_started_before_the_guard_noticed_counts(world):
    world.operation("vm", RECEIVING, "node2")
    world.migrate("vm")
    world.passes(GRACE + 1)
    assert world.done == []
    world.operations[0] |= {"status": "Failure", "err": "no memory"}
    world.passes(GRACE + 1)
    assert world.done == [CANCEL]


@pytest.mark.parametrize(("description", "error"), [(RECEIVING, ""), ("Executing command", "not found")])
def test_only_a_failure_of_the_target_cancels_a_migration(world, description, error):
    world.migrate("vm")
    world.operation("vm", description, "node2", error)
    world.passes(GRACE + 1)
    assert world.done == []


def test_a_migration_is_not_cancelled_while_its_progress_cannot_be_read(world, volume):
    def unreadable(_qemu):
        raise OSError("/proc/4711/io is gone")

    world.migrate("vm")
    volume.bytes_sent = unreadable
    world.passes(STALLED + 1)
    assert world.done == []


@pytest.mark.parametrize(
    ("description", "location", "error"),
    [(MIGRATING, "node2", ""), ("Executing command", "node1", ""), (MIGRATING, "node1", "an earlier failure")],
)
def test_only_a_running_migration_from_this_host_delays_the_cancellation(world, description, location, error):
    world.operation("web", description, location, error)
    world.migrate("vm")
    world.passes(STALLED)
    assert world.done == [CANCEL]


@pytest.mark.parametrize(("error", "state"), [("no memory", "ready node2: no memory"), ("", "ready Incus aborted it")])
def test_a_migration_that_incus_aborts_by_itself_is_undone(world, volume, error, state):
    world.migrate("vm")
    world.operations.clear()
    if error:
        world.operation("vm", RECEIVING, "node2", error)
    world.passes(1)
    assert ("restore_copy" in volume.steps, volume.state) == (True, state)


@pytest.mark.parametrize("change", ["the machine has arrived", "the machine has restarted"])
def test_the_copy_is_not_restored_over_newer_writes(world, volume, change):
    world.migrate("vm")
    world.operations.clear()
    if change == "the machine has arrived":
        place_on(world, 2)
    else:
        volume.pid += 1
    world.passes(1)
    assert "restore_copy" not in volume.steps


@pytest.mark.parametrize(("pid", "steps"), [(4711, ["flush", "prevent_writes"]), (0, ["flush"])])
def test_the_target_prevents_writes_once_its_qemu_runs(world, volume, pid, steps):
    volume.pid = pid
    begin_to_receive(world)
    assert volume.steps == steps


def test_a_machine_that_leaves_again_as_soon_as_it_has_arrived_gets_a_copy(world, volume):
    begin_to_receive(world)
    world.operations.clear()
    place_on(world, 1)
    world.migrate("vm")
    assert "keep_copy" in volume.steps


@pytest.mark.parametrize("reason", ["it has no QEMU", "it has arrived"])
def test_nothing_is_killed_after_the_source_has_ended(world, volume, reason):
    begin_to_receive(world)
    world.operations.pop()
    if reason == "it has no QEMU":
        volume.pid = 0
    else:
        place_on(world, 1)
    world.passes(ABANDONED + 1)
    assert world.killed == []


def test_a_machine_that_starts_without_a_migration_is_not_killed(world, volume):
    volume.pid += 1
    world.operation("vm", "Starting instance", "node1")
    world.passes(ABANDONED + 1)
    assert world.killed == []


@pytest.mark.parametrize("has_left", [False, True], ids=["it has settled here", "it has left from here"])
def test_the_qemu_of_a_machine_that_has_run_here_is_no_waiting_target(world, volume, has_left):
    if has_left:
        world.migrate("vm")
        world.operations.clear()
    place_on(world, 2)
    world.operation("vm", RECEIVING, "node3")
    world.operation("vm", MIGRATING, "node2")
    volume.steps.clear()
    alert(world)
    assert ("prevent_writes" in volume.steps) == (not has_left)
    world.operations.pop()
    world.sleep(ABANDONED + 1)
    alert(world)
    assert world.killed == []


def test_the_copy_is_kept_only_while_the_machine_moves(tmp_path):
    volume = volumes.Volume("/dev/rbd0", "/", "vm", SimulatedSystem(tmp_path))
    copy = volume.state_file.with_suffix(".copy")
    copy.parent.mkdir(parents=True)
    copy.touch()
    kept = []
    for state in (volumes.MOVING, volumes.READY, volumes.READY):
        volume.publish(state)
        kept.append(copy.exists())
    assert (kept, volume.state_file.read_text()) == ([True, False, False], volumes.READY)
