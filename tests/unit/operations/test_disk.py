"""Replacing a disk: what is done before there is a new one, and what with it."""

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from meshctl.contract.replacement import Place, Replacement
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import discover
from meshctl.engine.steps import host_step
from meshctl.errors import HostError, RefusedError
from meshctl.operations import disk
from meshctl.operations.disk import ReplaceDisk, retire_steps
from tests.clusters import cluster_of
from tests.fakes.ceph import World
from tests.fakes.disk_host import DiskHost
from tests.roles import golden
from tests.unit.operations.sessions import session

MESH = golden.topology("triangle")
NODE = MESH.nodes[1]
DISK = NODE.disks[0]
ROLES = [role(MESH) for role in discover().values()]


@pytest.fixture
def hosts() -> list[DiskHost]:
    """Three hosts with an OSD each that runs."""
    world = World()
    found = [DiskHost(name=node.name, world=world) for node in MESH.nodes]
    for number, host in enumerate(found):
        host.put_osd("/dev/sdb", number)
        host.active.add(f"ceph-osd@{number}.service")
        host.started(f"ceph-osd@{number}.service")
    return found


def agreed(*, ready: bool = False, works: bool = True) -> ReplaceDisk:
    old = "/dev/sdb (unknown model, no serial number, 8.6 GB)"
    return ReplaceDisk(NODE, DISK, Place(("osd.1",), old, ("nothing shows that it fails",), ready, works), working=True)


def test_one_layer_has_the_disks() -> None:
    assert [provider.name for provider in providers(ROLES, Replacement)] == ["ceph_osd"]
    assert [step.id for step in retire_steps(ROLES, NODE, DISK)] == ["ceph_osd.retire-from@node2"]


async def test_without_a_new_disk_the_old_one_leaves_service_and_that_is_all(hosts: list[DiskHost]) -> None:
    report = await agreed().run(session(cluster_of(MESH, hosts), roles=ROLES))
    assert report.ok
    assert [result.step.id for result in report.results] == ["ceph_osd.retire-from@node2"]
    assert "put the new disk in its place, and run the same command again" in report.notes[-1]


async def test_what_has_changed_since_the_question_is_not_touched(hosts: list[DiskHost]) -> None:
    operation = agreed()
    other = replace(operation, place=replace(operation.place, daemons=("osd.7",)))
    with pytest.raises(RefusedError, match="has changed since the confirmation prompt"):
        await other.run(session(cluster_of(MESH, hosts), roles=ROLES))
    assert hosts[1].ran == []


@pytest.fixture
def steps(monkeypatch):
    """Replace the steps that retire the old disk and set up the new one by mocks, and return these."""
    actions = {"retire": AsyncMock(), "rebuild": AsyncMock()}
    for name, action in actions.items():
        monkeypatch.setattr(disk, f"{name}_steps", lambda *_, name=name, action=action: [host_step(NODE, name, action)])
    monkeypatch.setattr(disk, "check_new_host", AsyncMock())
    return actions


async def replace_disk(monkeypatch, operation):
    monkeypatch.setattr(disk, "disk_state", AsyncMock(return_value=operation.place))
    report = await operation.run(session(cluster_of(MESH), roles=ROLES))
    return [result.step.id.partition("@")[0] for result in report.results if result.state.good], report.notes


@pytest.mark.parametrize(
    ("works", "working", "ready", "done"),
    [
        (True, False, False, ["rebuild"]),
        (False, False, False, ["retire"]),
        (False, False, True, ["retire", "rebuild"]),
        (True, True, True, ["retire", "rebuild"]),
    ],
)
@pytest.mark.usefixtures("steps")
async def test_a_disk_that_works_leaves_service_only_on_request(monkeypatch, works, working, ready, done):
    operation = replace(agreed(ready=ready, works=works), working=working)
    assert (await replace_disk(monkeypatch, operation))[0] == done


@pytest.mark.usefixtures("steps")
async def test_a_resumed_run_does_not_retire_the_new_disk(monkeypatch):
    await replace_disk(monkeypatch, operation := agreed(ready=True))
    assert (await replace_disk(monkeypatch, operation))[0] == ["rebuild"]


@pytest.mark.parametrize("ready", [True, False])
async def test_nothing_follows_if_the_old_disk_cannot_leave_service(monkeypatch, steps, ready):
    steps["retire"].side_effect = HostError(NODE.name, "the data has no other copy")
    assert await replace_disk(monkeypatch, agreed(ready=ready)) == ([], ())
