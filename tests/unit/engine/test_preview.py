import asyncio
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.engine.preview import Preview, Previewer
from meshctl.errors import CommandError, RefusedError
from meshctl.host import Host, text
from meshctl.host.base import Result
from meshctl.host.dryrun import BatchReader
from meshctl.host.fake import FakeHost
from meshctl.topology import Node
from tests.unit.engine.toys import Diary, MakeRole, plan_of


async def preview(cluster: Cluster, *classes: type[Role]) -> Preview:
    return await Previewer(plan_of(cluster, classes), cluster).run()


@pytest.fixture
def short_daemon_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("meshctl.engine.preview.DAEMON_TIMEOUT", 0.01)


async def test_changes_are_planned_with_diffs_and_none_is_made(cluster: Cluster, make_role: MakeRole) -> None:
    cluster.hosts["node2"].files["/etc/a"] = text("old\n")
    plan = await preview(cluster, make_role("a"))
    assert [(c.host, c.kind, c.target) for c in plan.changes[:2]] == [
        ("node1", "command", "touch a@node1"),
        ("node1", "file", "/etc/a"),
    ]
    assert plan.changes[1].diff == "--- /dev/null\n+++ b/etc/a\n@@ -0,0 +1 @@\n+x\n\\ No newline at end of file\n"
    diff = next(c.diff for c in plan.changes if c.host == "node2" and c.kind == "file")
    assert diff.startswith("--- a/etc/a\n+++ b/etc/a\n")
    assert "-old\n+x\n" in diff
    assert all(not host.ran and not host.written for host in cluster.hosts.values())


class Counting(FakeHost):
    """Counts how often the host is visited: questions of one turn of the event loop travel together, as over SSH."""

    def __init__(self, name: str, visits: dict[str, int]) -> None:
        super().__init__(name)
        self._visits = visits
        self._on_the_way = False

    async def query(self, argv: Sequence[str], **_options: Any) -> Result:
        if not self._on_the_way:
            self._on_the_way = True
            self._visits[self.name] = self._visits.get(self.name, 0) + 1
        await asyncio.sleep(0.01 * int(self.name[-1]))  # each host takes another time
        self._on_the_way = False
        return Result(tuple(argv), 0, "", "")


class Idle(Role):
    """A role that needs no other, changes nothing and is healthy."""

    name = "idle"
    summary = "a toy"

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        return

    async def verify(self, cluster: Cluster) -> list[Problem]:
        return []


class Needy(Idle):
    """Needs what `a` would have installed."""

    name = "needy"
    needs = frozenset({"a"})

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        await host.query(["daemon", "--version"])


async def test_what_lies_behind_a_change_is_unknown_not_wrong(cluster: Cluster, make_role: MakeRole) -> None:
    for host in cluster.hosts.values():
        host.on("daemon *", status=127, stderr="not found")
    plan = await preview(cluster, make_role("a"), Needy)
    assert plan.problems == ()
    assert {u.step for u in plan.unknown} == {"needy@node1", "needy@node2", "needy@node3"}
    assert plan.unknown[0].after == ("a@node1", "a@node2", "a@node3")


async def test_an_error_with_nothing_before_it_is_a_problem(
    cluster: Cluster, diary: Diary, make_role: MakeRole
) -> None:
    diary.quiet = {f"a@node{n}" for n in (1, 2, 3)}
    for host in cluster.hosts.values():
        host.on("daemon *", status=127, stderr="not found")
    plan = await preview(cluster, make_role("a"), Needy)
    assert not plan.empty
    assert {(step, p.host) for step, p in plan.problems} == {(f"needy@node{n}", f"node{n}") for n in (1, 2, 3)}


async def test_a_defect_is_not_hidden(cluster: Cluster, diary: Diary, make_role: MakeRole) -> None:
    diary.crash = {"a@node1"}
    with pytest.raises(ZeroDivisionError):
        await preview(cluster, make_role("a"))


class Blind(Idle):
    """Remembers what `prepare` saw, which sees nothing."""

    name = "blind"

    async def prepare(self, cluster: Cluster) -> None:
        raise CommandError("node1", ["ceph", "-s"], 110, "no quorum")

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        if not vars(self).get("_seen"):
            raise RefusedError(node.name, "the disk belongs to another cluster", advice="Wipe it.")


async def test_a_step_whose_preparation_failed_is_not_reached(cluster: Cluster) -> None:
    """It would judge by what its `prepare` has not seen: a recovered cluster's only data as another's."""
    plan = await preview(cluster, Blind)
    assert [(step, problem.what) for step, problem in plan.problems] == [
        ("blind.prepare", "no quorum (`ceph -s` exited with 110)")
    ]


async def test_waiting_for_a_planned_change_is_unknown(cluster: Cluster) -> None:
    class Waiting(Idle):
        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            async def down() -> str:
                return "down"

            await host.run(["systemctl", "start", "x"], reason="it is stopped")
            await host.until("x", down, timeout=1)

    plan = await preview(cluster, Waiting)
    assert {c.kind for c in plan.changes} == {"service"}
    assert plan.unknown[0].after == ("idle@node1",)


class Mute(Needy):
    """Asks a daemon that doesn't answer."""

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        await asyncio.Event().wait()


@pytest.mark.usefixtures("short_daemon_timeout")
async def test_nobody_waits_long_for_what_lies_behind_a_change(cluster: Cluster, make_role: MakeRole) -> None:
    """A client of Ceph waits half a minute for monitors that an interrupted run has not started."""
    async with asyncio.timeout(5):
        plan = await preview(cluster, make_role("a"), Mute)
    assert {one.step for one in plan.unknown} == {"needy@node1", "needy@node2", "needy@node3"}
    assert plan.problems == ()


@pytest.mark.usefixtures("short_daemon_timeout")
async def test_a_host_may_take_its_time_to_say_what_is_refused(
    cluster: Cluster, make_role: MakeRole, monkeypatch: pytest.MonkeyPatch
) -> None:
    """apt alone may need longer than the daemons get."""

    class Slow(Needy):
        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            await host.query(["apt-get", "-s"])
            raise RefusedError(node.name, "it would remove what is yours")

    class Slower(FakeHost):
        async def query(self, argv: Sequence[str], **more: Any) -> Result:
            await asyncio.sleep(0.5 if argv[0] == "apt-get" else 0)
            return Result(tuple(argv), 0, "", "")

    monkeypatch.setattr("meshctl.host.dryrun._SLOW", 0.01)
    cluster = replace(cluster, hosts={name: Slower(name=name) for name in cluster.hosts})
    plan = await preview(cluster, make_role("a"), Slow)
    assert [(problem.host, problem.refused) for _, problem in plan.problems] == [(f"node{n}", True) for n in (1, 2, 3)]


@pytest.mark.usefixtures("short_daemon_timeout")
async def test_an_answer_with_no_change_before_it_is_awaited(cluster: Cluster) -> None:
    class Late(Idle):
        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            await asyncio.sleep(0.1)
            await host.run(["late"], reason="")

    assert {change.host for change in (await preview(cluster, Late)).changes} == {"node1", "node2", "node3"}


@pytest.mark.usefixtures("short_daemon_timeout")
async def test_what_has_answered_is_known_beside_what_has_not(cluster: Cluster, make_role: MakeRole) -> None:
    class Partly(Mute):
        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            await host.run(["needy"], reason="")
            if node.name == "node1":
                await super().apply(node, host, cluster)

    plan = await preview(cluster, make_role("a"), Partly)
    assert [one.step for one in plan.unknown] == ["needy@node1"]
    assert {c.step for c in plan.changes} >= {"needy@node1", "needy@node2", "needy@node3"}


@pytest.mark.usefixtures("short_daemon_timeout")
async def test_a_gate_that_waits_for_changes_cuts_no_answer_short(cluster: Cluster, make_role: MakeRole) -> None:
    class Late(Idle):
        def awaits(self) -> frozenset[str]:
            return frozenset({"a"})

        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            await asyncio.sleep(0.1)

    plan = await preview(cluster, make_role("a"), Late)
    assert (plan.problems, plan.unknown) == ((), ())


async def test_nothing_is_asked_for_who_no_longer_waits() -> None:
    reader, asked = BatchReader(), []

    async def answer(name: str) -> str:
        asked.append(name)
        return name

    first = asyncio.create_task(reader.read(lambda: answer("first")))
    second = asyncio.create_task(reader.read(lambda: answer("second")))
    await asyncio.sleep(0)
    first.cancel()
    assert await second == "second"
    assert asked == ["second"]


async def test_a_question_that_is_cancelled_leaves_nobody_waiting() -> None:
    async def cancelled() -> None:
        raise asyncio.CancelledError

    with pytest.raises(asyncio.CancelledError):
        await asyncio.wait_for(BatchReader().read(cancelled), 5)


async def test_a_question_without_an_answer_holds_up_no_other(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("meshctl.host.dryrun._SLOW", 0.01)
    reader = BatchReader()

    async def answer() -> str:
        return "answer"

    async with asyncio.timeout(5):
        hanging = asyncio.create_task(reader.read(asyncio.Event().wait))
        assert [await reader.read(answer), await reader.read(answer)] == ["answer", "answer"]
    hanging.cancel()


async def test_the_first_gate_is_looked_at(cluster: Cluster) -> None:
    class Preflight(Role):
        name = "preflight"
        summary = "a toy"

        async def verify(self, cluster: Cluster) -> list[Problem]:
            return [Problem("node2", "no disk", "/dev/sdb", "nothing", final=True)]

    plan = await preview(cluster, Preflight)
    assert [(step, p.what) for step, p in plan.problems] == [("preflight.verify", "no disk")]


async def test_a_gate_that_does_not_pass_is_in_the_way(cluster: Cluster, diary: Diary, make_role: MakeRole) -> None:
    """Nothing to change, and yet a bootstrap would stop there; what builds on it is the same cause."""
    diary.quiet = {f"{role}@node{n}" for role in "abc" for n in (1, 2, 3)}
    diary.sick = {"b": 10**9, "c": 10**9}
    plan = await preview(cluster, make_role("a"), make_role("b", "a"), make_role("c", "b"))
    assert [(step, problem.what) for step, problem in plan.problems] == [("b.verify", "b is sick")]
    assert plan.passing == "b is sick"
    assert not plan.empty


async def test_what_a_change_may_mend_is_not_in_the_way(cluster: Cluster, diary: Diary, make_role: MakeRole) -> None:
    diary.quiet = {f"{role}@node{n}" for role in "ab" for n in (1, 2)}
    diary.sick = {"a": 10**9, "b": 10**9}
    plan = await preview(cluster, make_role("a"), make_role("b", "a"))
    assert (plan.problems, plan.unknown) == ((), ())
    assert {change.host for change in plan.changes} == {"node3"}


async def test_what_a_gate_awaits_is_a_change_before_it(cluster: Cluster, make_role: MakeRole) -> None:
    class Links(Idle):
        name = "links"

        def awaits(self) -> frozenset[str]:
            return frozenset({"a"})

        async def verify(self, cluster: Cluster) -> list[Problem]:
            return [Problem("node2", "ping is not installed", "", "")]

    assert (await preview(cluster, make_role("a"), Links)).problems == ()
    assert len((await preview(cluster, Links)).problems) == 1


async def test_what_a_run_finds_out_by_itself_is_not_in_the_way(cluster: Cluster) -> None:
    class Wiring(Idle):
        name = "wiring"

        async def verify(self, cluster: Cluster) -> list[Problem]:
            return [Problem("node2", "nobody knows", "", "", unproven=True)]

    assert (await preview(cluster, Wiring)).empty


async def test_the_state_folder_stays_as_it_is(cluster: Cluster) -> None:
    class Founder(Idle):
        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            if cluster.state.read_secret("ca") is None:
                cluster.state.write_secret("ca", node.name.encode())
            assert cluster.state.read_secret("ca") == b"node1"

    assert (await preview(cluster, Founder)).empty
    assert not cluster.state.path.exists()


async def test_secrets_are_not_shown(cluster: Cluster, tmp_path: Path) -> None:
    class Secretive(Idle):
        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            await host.put({"/etc/key": text("hunter2", mode=0o600, secret=True)})

    plan = await preview(cluster, Secretive)
    assert "hunter2" not in repr(plan)
    assert plan.changes[0].diff == "(secret: 7 bytes, not shown)"


async def test_questions_of_many_steps_travel_in_batches() -> None:
    reader, asked = BatchReader(), list[str]()

    async def step(number: int, depth: int) -> None:
        for level in range(depth):
            question = f"{number}.{level}"

            async def ask(question: str = question) -> str:
                asked.append(question)
                return question

            assert await reader.read(ask) == question

    async with asyncio.timeout(5):
        await asyncio.gather(*(step(n, depth) for n, depth in enumerate((3, 1, 2, 3))))
    assert asked[:4] == ["0.0", "1.0", "2.0", "3.0"]
    assert set(asked[4:7]) == {"0.1", "2.1", "3.1"}
    assert set(asked[7:]) == {"0.2", "3.2"}


class Chain(Idle):
    """Asks three questions, each after the answer to the one before, and goes on when all hosts have answered one."""

    name = "chain"

    async def prepare(self, cluster: Cluster) -> None:
        await cluster.each(lambda _node, host: host.query(["daemon", f"{self.name} 0"]))

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        for level in (1, 2):
            await host.query(["daemon", f"{self.name} {level}"])


async def test_hosts_are_visited_as_often_as_the_longest_chain_needs(cluster: Cluster) -> None:
    class Unprepared(Chain):
        name = "unprepared"
        prepare = Role.prepare

    visits: dict[str, int] = {}
    hosts: dict[str, Host] = {name: Counting(name, visits) for name in cluster.hosts}
    await preview(replace(cluster, hosts=hosts), Chain, Unprepared)
    assert visits == dict.fromkeys(cluster.hosts, 3)


async def test_who_asks_for_changes_hears_of_all_before_it(cluster: Cluster, diary: Diary, make_role: MakeRole) -> None:
    class Last(Needy):
        name = "last"
        needs = frozenset({"a"})

        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            if cluster.changed():
                await host.run(["touch", "last"], reason="something is changed")

    changed = await preview(cluster, Last, make_role("a"))
    assert {c.step for c in changed.changes} >= {"last@node1", "last@node2", "last@node3"}

    class Adding(make_role("a")):
        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            await super().apply(node, host, cluster)
            cluster.harmless()

    class AddingInside(make_role("a")):
        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            with cluster.harmless_part():
                await super().apply(node, host, cluster)

    for adding in (Adding, AddingInside):
        assert {c.step for c in (await preview(cluster, Last, adding)).changes} == {"a@node1", "a@node2", "a@node3"}
    diary.quiet = {f"a@node{n}" for n in (1, 2, 3)}
    assert (await preview(cluster, Last, make_role("a"))).empty
    beside = await preview(cluster, Last, make_role("a"), make_role("b"))
    assert {c.step for c in beside.changes} == {"b@node1", "b@node2", "b@node3"}


async def test_what_roles_note_is_told_once_and_what_a_gate_notes_only_before_no_change(
    cluster: Cluster, diary: Diary, make_role: MakeRole
) -> None:
    class Keeping(make_role("a")):
        async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
            await super().apply(node, host, cluster)
            cluster.note("the owner's own")

        async def verify(self, cluster: Cluster) -> list[Problem]:
            cluster.note("its rules change at the next boot")
            return []

    assert (await preview(cluster, Keeping)).notes == ("the owner's own",)
    diary.quiet = {f"a@node{n}" for n in (1, 2, 3)}
    settled = await preview(cluster, Keeping)
    assert (settled.notes, settled.empty) == (("the owner's own", "its rules change at the next boot"), True)
