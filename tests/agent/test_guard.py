"""The guard's decisions about live migrations, and what a host publishes about itself."""

from dataclasses import dataclass, replace

import pytest

from meshctl.agent.guard import publishing, volumes
from meshctl.agent.guard.migrations import ABANDONED, PROGRESS, STALLED, Migrations
from meshctl.agent.guard.qemu_check import FAILURE, QemuCheck
from meshctl.agent.instances import marks, moving
from meshctl.agent.instances.capacity import GIB, MIB, Reservation
from tests.fakes.incus_daemons import IncusDaemons
from tests.fakes.migrations import CANCEL, World


@pytest.fixture
def world():
    return World()


def test_idle_volumes_are_flushed_without_a_question_to_incus(world):
    world.failing = {"operations", "sql"}
    world.passes(10)
    assert (world.volumes[0].steps, world.volumes[0].state) == (["flush"], "ready")


def test_the_volume_is_flushed_and_copied_when_a_migration_begins_and_then_left_alone(world):
    world.migrate("vm")
    world.passes(10 * STALLED, sending=PROGRESS // 10)
    assert world.volumes[0].steps == ["flush", "prevent_writes", "divert_tpm", "hold_variables", "flush", "keep_copy"]
    assert (world.volumes[0].state, world.done) == ("moving", [])


def test_a_migration_whose_target_failed_is_cancelled_and_undone_before_anything_is_written(world):
    world.migrate("vm")
    world.operation(
        "vm", "Creating instance", "node2", "Failed to run: /usr/libexec/incus/incusd forklimits -S: no memory"
    )
    world.passes(3)
    assert world.done == [CANCEL]
    world.operations.clear()
    world.volumes[0].steps.clear()
    world.passes(1)
    assert world.volumes[0].steps == [
        "restore_copy",
        "restore_tpm",
        "release_variables",
        "prevent_writes",
        "empty_journal",
    ]
    assert world.volumes[0].state == "ready node2: no memory"


def test_the_records_that_the_target_has_cleared_are_restored_for_a_guest_outside_of_ovn(world):
    world.configure("vm", {"volatile.eth0.host_name": "tap1"})
    world.guard = Migrations("node1", world)
    world.passes(1)
    world.migrate("vm")
    world.configure("vm", {"volatile.eth0.host_name": "", marks.POWER: "STOPPED"})
    world.operations.clear()
    world.passes(1)
    (guest,) = (one for one in moving.read_inventory(world).instances if one.name == "vm")
    assert (guest.running, guest.config["volatile.eth0.host_name"]) == (True, "tap1")


def test_the_failure_of_an_earlier_attempt_cancels_nothing(world):
    world.operation("vm", "Creating instance", "node2", "no memory")
    world.migrate("vm")
    world.passes(STALLED - 1)
    assert world.done == []


def test_a_migration_that_stalls_is_cancelled(world):
    world.migrate("vm")
    world.passes(STALLED - 1, sending=1000)
    assert world.done == []
    world.passes(1)
    assert world.done == [CANCEL]


def test_a_healthy_move_is_not_interrupted_to_cancel_another(world):
    world.migrate("vm")
    world.migrate("other")
    world.operation("vm", "Creating instance", "node2", "no memory")
    world.passes(100, sending=PROGRESS)
    assert world.done == []
    del world.operations[1]
    world.passes(1)
    assert world.done == [CANCEL]


def test_a_guard_that_starts_during_a_migration_does_not_trust_a_copy(world):
    world.guard = Migrations("node1", world)
    world.migrate("vm")
    world.operations.clear()
    world.passes(1)
    assert not {"keep_copy", "restore_copy"} & set(world.volumes[0].steps)
    assert "needs fsck" in world.volumes[0].state


@pytest.mark.parametrize("alive", [True, False])
def test_a_waiting_qemu_is_killed_only_if_the_source_can_correct_the_records(world, alive):
    killed = []
    world.kill, world.reaches = killed.append, lambda address: alive and address == "10.50.1.2"
    world.sql("UPDATE instances SET node_id = 2 WHERE name = 'vm'")
    world.guard = Migrations("node1", world)
    world.operation("vm", "Creating instance", "node1")
    world.operation("vm", moving.MIGRATING, "node2")
    world.passes(60)
    del world.operations[1]
    world.passes(ABANDONED + 1)
    assert killed == [4711] * alive


def test_only_memory_that_cannot_be_reclaimed_counts_for_a_container(tmp_path):
    for name, anonymous in (("shop_db", 300 * MIB), ("idle", MIB)):
        (tmp_path / f"lxc.payload.{name}").mkdir()
        (tmp_path / f"lxc.payload.{name}/memory.stat").write_text(f"anon {anonymous}\nfile {9 * GIB}\nshmem 4096\n")
    assert publishing.container_memory(tmp_path) == {"shop_db": 320 * MIB, "idle": 64 * MIB}


def test_what_a_host_publishes_is_read_back(tmp_path):
    for name, text in {"meminfo": "MemTotal: 4000000 kB", "cpuinfo": "vendor_id : AuthenticAMD"}.items():
        (tmp_path / "proc").mkdir(exist_ok=True)
        (tmp_path / "proc" / name).write_text(text)
    daemons = IncusDaemons(tmp_path)
    daemons.incus = lambda *_, **__: {"environment": {"driver": "lxc"}}
    publishing.publish(daemons, "node2", Reservation(GIB))
    published = moving.read_inventory(daemons).members["node2"].capacity
    assert (published.reserved, published.runs_vms, published.vendor) == (GIB, False, "AuthenticAMD")


@pytest.mark.parametrize("mirrored", [True, False], ids=["incus7", "incus6"])
def test_the_working_copy_of_the_uefi_variables_is_a_link_during_a_migration(tmp_path, mirrored):
    (tmp_path / "run/incus/vm").mkdir(parents=True)
    (tmp_path / "qemu.nvram").symlink_to("OVMF_VARS.fd")
    volume, file = (
        volumes.Volume("/dev/rbd0", "/", "vm", IncusDaemons(tmp_path)),
        tmp_path / "run/incus/vm/OVMF_VARS.fd",
    )
    with (file if mirrored else tmp_path / "OVMF_VARS.fd").open("w") as qemu:
        volume.hold_variables()
        volume.hold_variables()
        assert file.is_symlink() == mirrored
        qemu.write("written meanwhile")
    volume.release_variables()
    left = [(one.name, one.is_symlink(), one.read_text()) for one in file.parent.iterdir()]
    assert left == [("OVMF_VARS.fd", False, "written meanwhile")] * mirrored


def test_a_copy_is_not_restored_into_another_image_that_has_taken_the_device(tmp_path):
    mapping, system, written = tmp_path / "sys/devices/rbd/0", IncusDaemons(tmp_path), []
    system.run = lambda *argv: written.append(argv[-1])
    volume = volumes.Volume("/dev/rbd0", "/", "shop_vm", system)
    mapping.mkdir(parents=True)
    (mapping / "pool").write_text("incus\n")
    (mapping / "name").write_text("virtual-machine_shop_vm\n")
    volume.restore_copy()
    (mapping / "name").write_text("container_web\n")
    with pytest.raises(OSError, match="now belongs to the image incus/container_web"):
        volume.restore_copy()
    assert written == ["rbd:incus/virtual-machine_shop_vm"]


@dataclass
class Journal:
    """A host whose Incus has logged `line` about QEMU."""

    line: str = "QEMU failed to run feature checks"
    locked: bool = False
    restarts: int = 0

    def operated(self):
        return self.locked

    def run(self, *argv, **_options):
        self.restarts += "restart" in argv
        return self.line if argv == FAILURE else ""


@pytest.mark.parametrize(
    ("host", "runs_vms", "restarts"),
    [
        (Journal(), [False, False, False], 1),
        (Journal(), [False, True, False], 2),
        (Journal(), [True], 0),
        (Journal(line=""), [False], 0),
        (Journal(locked=True), [False], 0),
    ],
)
def test_incus_is_restarted_once_after_each_failed_check_of_qemu(host, runs_vms, restarts):
    host = replace(host)
    check = QemuCheck(host)
    for seen in runs_vms:
        check.repeat_if_failed(runs_vms=seen)
    assert host.restarts == restarts
