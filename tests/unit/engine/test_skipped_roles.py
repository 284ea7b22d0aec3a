"""The ordered run of a bootstrap skips the roles that its inspection has found settled."""

import pytest

from meshctl.engine.events import StepState
from meshctl.errors import RefusedError
from meshctl.host.holder import Holder
from meshctl.operations import bootstrap
from meshctl.operations.operation import Session
from tests.unit.engine.toys import ToyBootstrap

NODES = ("node1", "node2", "node3")
ALL_ROLES = {"base", "middle", "top", "beside"}


@pytest.fixture(autouse=True)
def hosts_without_ceph(cluster):
    for host in cluster.hosts.values():
        host.on("*").on("*ceph-ask*", status=127)


@pytest.fixture
def operation(diary, make_role):
    """A bootstrap in which only the role `middle` has work."""

    class Base(make_role("base")):
        async def verify(self, cluster):
            cluster.note("a note of base")
            return await super().verify(cluster)

    diary.quiet = {f"{role}@{node}" for role in ALL_ROLES for node in NODES} - {"middle@node2"}
    classes = Base, make_role("middle", "base"), make_role("top", "middle"), make_role("beside", "base")
    return ToyBootstrap(classes=classes)


async def inspect_and_run(operation, cluster, diary, *, resumed=False):
    """Return the report, and the roles that the ordered run has called."""
    assert await operation.look(cluster, lambda _event: None) is None
    diary.lines.clear()
    report = await operation.run(Session(cluster, (), lambda _event: None, resumed=resumed))
    return report, {line.split()[1].partition("@")[0].partition(".")[0] for line in diary.lines}


async def test_only_a_role_with_work_and_its_dependants_run(operation, cluster, diary):
    report, called = await inspect_and_run(operation, cluster, diary)
    assert called == {"middle", "top"}
    states = {result.step.id: result.state for result in report.results}
    assert states == dict.fromkeys(operation._plan(cluster).steps, StepState.OK) | {"middle@node2": StepState.CHANGED}
    assert "a note of base" in report.notes


async def test_a_broken_lower_role_is_reported_and_blocks_the_edit(operation, cluster, diary):
    diary.sick, diary.hopeless = {"base": 99}, {"base"}
    report, called = await inspect_and_run(operation, cluster, diary)
    assert (report.ok, report.changes, called) == (False, (), {"base"})


async def test_a_drifted_lower_role_is_repaired_and_all_roles_above_it_run(operation, cluster, diary):
    diary.quiet.remove("base@node3")
    report, called = await inspect_and_run(operation, cluster, diary)
    assert ({change.step for change in report.changes}, called) == ({"base@node3", "middle@node2"}, ALL_ROLES)


async def test_all_roles_run_after_a_lost_connection(operation, cluster, diary):
    assert (await inspect_and_run(operation, cluster, diary, resumed=True))[1] == ALL_ROLES


async def test_all_roles_run_if_the_inspection_is_too_old(operation, cluster, diary, monkeypatch):
    monkeypatch.setattr(bootstrap, "INSPECTION_LIFETIME", 0)
    assert (await inspect_and_run(operation, cluster, diary))[1] == ALL_ROLES


@pytest.mark.parametrize("status", [0, 1], ids=["locked", "unknown"])
async def test_all_roles_run_if_another_run_may_have_held_the_lock(operation, cluster, diary, status):
    cluster.hosts["node1"].on("sh -c * /run/meshctl", f"epoch\n{Holder.here('other').encode()}\n", status=status)
    assert (await inspect_and_run(operation, cluster, diary))[1] == ALL_ROLES


async def test_the_question_shows_the_changes_and_the_notes_of_settled_roles(operation, cluster):
    previews = []

    async def agree(preview):
        previews.append(preview)

    operation.agree = agree
    await operation.look(cluster, lambda _event: None)
    (preview,) = previews
    assert ({change.step for change in preview.changes}, preview.notes) == ({"middle@node2"}, ("a note of base",))


async def test_a_refusal_above_a_role_with_work_comes_before_the_first_change(operation, cluster, make_role):
    class Refusing(make_role("last", "top")):
        async def apply(self, node, host, cluster):
            raise RefusedError(host.name, "the disk has data")

    operation.classes += (Refusing,)
    report = await operation.look(cluster, lambda _event: None)
    assert (report.refused, len(report.results)) == (True, len(operation._plan(cluster).steps))
    assert not any(host.ran or host.written for host in cluster.hosts.values())
