import asyncio

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.engine.events import Event, NotSettled, RunFinished, StepState
from meshctl.engine.settled import Settled, find_settled
from meshctl.host.base import Host
from meshctl.host.fake import FakeHost
from meshctl.topology import Node
from tests.unit.engine.toys import Diary, MakeRole, plan_of

QUIET = {f"{role}@node{n}" for role in "ab" for n in (1, 2, 3)}


async def look(cluster: Cluster, *classes: type[Role], events: list[Event] | None = None) -> Settled:
    return await find_settled(plan_of(cluster, classes), cluster, (events if events is not None else []).append)


async def test_everything_in_place_is_a_whole_run(cluster: Cluster, diary: Diary, make_role: MakeRole) -> None:
    diary.quiet = QUIET
    events: list[Event] = []
    found = await look(cluster, make_role("b", "a"), make_role("a"), events=events)
    assert (found.is_whole_plan, events) == (True, [])
    report = found.report("triangle", events.append)
    assert report.ok
    assert report.changes == ()
    assert {result.step.id for result in report.results} == {*QUIET, "a.verify", "b.verify"}
    assert {result.state for result in report.results} == {StepState.OK}
    assert len(report.critical_path) == 1
    assert events[-1] == RunFinished(report)


async def test_all_look_at_the_same_time(cluster: Cluster, diary: Diary, make_role: MakeRole) -> None:
    diary.quiet = QUIET
    diary.hold = {"a@node1": asyncio.Event()}
    task = asyncio.create_task(look(cluster, make_role("b", "a"), make_role("a")))
    await diary.wait_for("end b.verify")
    diary.hold["a@node1"].set()
    assert (await task).is_whole_plan


@pytest.mark.parametrize("trouble", ["a change", "something to write", "a failure", "a defect", "a gate"])
async def test_anything_else_is_left_to_the_ordered_run(
    cluster: Cluster, diary: Diary, make_role: MakeRole, trouble: str
) -> None:
    diary.quiet = QUIET - ({"b@node2"} if trouble == "a change" else set())
    diary.writing = {"b@node2"} if trouble == "something to write" else set()
    diary.fail = {"b@node2"} if trouble == "a failure" else set()
    diary.crash = {"b@node2"} if trouble == "a defect" else set()
    diary.sick = {"b": 1} if trouble == "a gate" else {}
    events: list[Event] = []
    found = await look(cluster, make_role("b", "a"), make_role("a"), events=events)
    assert (found.is_whole_plan, found.roles) == (False, {"a"})
    (event,) = events
    assert (type(event), event.step.id) == (NotSettled, "b.verify" if trouble == "a gate" else "b@node2")
    assert event.reason
    assert all(isinstance(host, FakeHost) and not host.ran and not host.written for host in cluster.hosts.values())


async def test_the_roles_that_depend_on_an_unsettled_role_are_unsettled(
    cluster: Cluster, diary: Diary, make_role: MakeRole
) -> None:
    diary.quiet = {f"{role}@node{n}" for role in "abcde" for n in (1, 2, 3)} - {"b@node3"}
    roles = make_role("a"), make_role("b", "a"), make_role("c", "b"), make_role("d", "c"), make_role("e", "a")
    assert (await look(cluster, *roles)).roles == {"a", "e"}


async def test_the_check_does_not_wait_for_an_unsettled_role(
    cluster: Cluster, diary: Diary, make_role: MakeRole
) -> None:
    diary.hold = {step: asyncio.Event() for step in ("a.verify", "b@node1", "b.verify")}
    events: list[Event] = []
    async with asyncio.timeout(5):
        found = await look(cluster, make_role("a"), make_role("b", "a"), events=events)
    assert (found.roles, [event.step.role for event in events]) == (set(), ["a"])


async def test_a_role_that_would_write_to_the_state_directory_is_unsettled(
    cluster: Cluster, diary: Diary, make_role: MakeRole
) -> None:
    class Recovering(make_role("b")):
        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            cluster.state.write_secret("key", b"recovered")

    diary.quiet = QUIET
    assert (await look(cluster, make_role("a"), Recovering)).roles == {"a"}
    assert cluster.state.read_secret("key") is None


async def test_a_role_is_not_applied_after_its_preparation_has_failed(
    cluster: Cluster, diary: Diary, make_role: MakeRole
) -> None:
    class Unprepared(make_role("a")):
        async def prepare(self, cluster: Cluster) -> None:
            await diary.visit("a.prepare")

    diary.quiet, diary.fail = QUIET, {"a.prepare"}
    assert (await look(cluster, Unprepared)).roles == set()
    assert "start a@node1" not in diary.lines
