"""A run loses its connections to a real SSH server, and goes on or stops."""

import asyncio
import json
import os
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.engine.events import StepState
from meshctl.engine.steps import host_step, in_turn
from meshctl.errors import HostError, OvertakenError, RolledBackError, WaitError
from meshctl.host.clusterlock import break_lock, look
from meshctl.host.holder import TIME
from meshctl.host.reconnection import REPEATS, Reconnection
from meshctl.host.reservations import Reservations
from meshctl.host.wait import until
from meshctl.operations.job import Job, Run
from meshctl.operations.operation import Operation, Steps
from meshctl.operations.operator import Operator
from meshctl.operations.run_log import RunLog
from tests.ssh import fifo as fifos
from tests.ssh.operators import ANNA, BOB, NAMES, Locked, free, of_host
from tests.unit.operations.sessions import states


@dataclass(frozen=True)
class Listener(Operator):
    said: list = field(default_factory=list)

    def say(self, text):
        self.said.append(text)


class Rig:
    """Anna's run of a list of steps, each of which works on one host."""

    def __init__(self, topology, operators, limits, state):
        self.topology, self.limits, self.state = topology, limits, state
        self.mine, self.theirs = operators
        self.operator, self.patience = Listener(), 20
        self.log = state.path.parent / "run.jsonl"
        self.attempts = 0

    def step(self, name, work, node=0):
        """Return a step that does the work, and counts its attempts in `attempts`."""

        async def attempt(_node, host, _cluster):
            self.attempts += 1
            await work(host)

        return host_step(self.topology.nodes[node], name, attempt)

    def cut(self, *names):
        for name in names or NAMES:
            self.mine[name]._channels.connection.abort()

    def cutting_once(self, meanwhile=None, names=()):
        """Return work that loses the connections at its first call, and then runs a command."""
        calls = []

        async def work(host):
            calls.append(host.name)
            if len(calls) == 1:
                self.cut(*names)
                if meanwhile:
                    await meanwhile()
            await host.run(["true"], reason="test")

        return work

    async def all_free(self):
        for name in NAMES:
            await free(self.theirs[name], of_host(self.limits, name))

    async def run(self, *steps, operation=None):
        reconnection = Reconnection(self.mine, self.operator.say, self.patience)
        reservations = Reservations(folder=self.limits.folder)
        cluster = Cluster(self.topology, self.mine, self.state, reservations=reservations, reconnection=reconnection)
        job = Job("test", self.topology, self.operator, operation or Steps(in_turn(*steps), recorded=False))
        with RunLog([self.log]) as log:
            run = Run(job, cluster, self.mine, log, ANNA, new_lock=partial(Locked, limits=self.limits))
            return await run.until_finished()


@pytest.fixture
def rig(topology, operators, limits, state):
    return Rig(topology, operators, limits, state)


async def test_the_run_goes_on_and_reports_the_changes_of_both_attempts(rig, tmp_path):
    async def create(host):
        if await host.read(str(tmp_path / "file")) is None:
            await host.run(["touch", str(tmp_path / "file")], reason="test")

    last = rig.step("last", lambda host: host.run(["true"], reason="test"), node=2)
    report = await rig.run(rig.step("create", create), rig.step("cut", rig.cutting_once()), last)

    assert (report.ok, report.interrupted) == (True, False)
    assert states(report) == dict.fromkeys(("create@node1", "cut@node1", "last@node3"), StepState.CHANGED)
    assert report.notes == ("the run lost its connection to node1, node2, node3, connected again and resumed",)
    assert (
        "lost the connection or the lock on node1, node2, node3; connecting again for up to 20 s" in rig.operator.said
    )
    assert not [line for line in rig.operator.said if "failed" in line or "blocked" in line]
    events = [json.loads(line) for line in rig.log.read_text().splitlines()]
    assert [(one["ok"], one["changed"]) for one in events if one["event"] == "run_finished"] == [(True, 4)]
    await rig.all_free()


async def test_a_command_that_still_runs_is_waited_for_beyond_the_usual_limit(rig, tmp_path):
    rig.limits = replace(rig.limits, settle=2)
    fifo = fifos.make(tmp_path / "fifo")

    async def work(host):
        if rig.attempts == 1:
            await host.run(["cat", str(fifo)], reason="test")

    async def unsaid():
        return "" if any(f"still running: cat {fifo}" in line for line in rig.operator.said) else "nothing said"

    run = asyncio.create_task(rig.run(rig.step("slow", work)))
    descriptor = await fifos.opened(fifo)
    rig.cut()
    await until("the words about the command", unsaid, timeout=20, every=0.01)
    await asyncio.wait({run}, timeout=2.5)
    assert (run.done(), rig.attempts) == (False, 1)
    os.close(descriptor)
    assert ((await run).ok, rig.attempts) == (True, 2)


async def test_the_run_stops_if_another_has_held_the_lock_meanwhile(rig):
    async def another_run():
        await rig.all_free()
        async with Locked(rig.theirs, BOB, rig.limits):
            pass

    report = await rig.run(rig.step("cut", rig.cutting_once(another_run)))
    assert (report.stopped.exit_code, states(report)) == (5, {"cut@node1": StepState.INTERRUPTED})
    assert "had it while this run was cut off" in report.stopped.message


async def test_the_run_names_another_that_was_killed_meanwhile(rig):
    async def killed_run():
        await rig.all_free()
        async with Locked(rig.theirs, BOB, rig.limits):
            for host in rig.theirs.values():
                await host.reconnect()
            await rig.all_free()

    report = await rig.run(rig.step("cut", rig.cutting_once(killed_run)))
    assert "it was held by bob on desk2" in report.stopped.message


async def test_the_run_stops_if_another_holds_the_lock_now(rig):
    theirs = Locked(rig.theirs, BOB, rig.limits)

    async def another_run():
        await rig.all_free()
        await theirs.__aenter__()

    report = await rig.run(rig.step("cut", rig.cutting_once(another_run)))
    assert (report.stopped.exit_code, "locked by bob" in report.stopped.message) == (5, True)
    assert (await rig.theirs["node1"].run(["echo", "on"], reason="test")).stdout == "on\n"
    await theirs.__aexit__(None, None, None)


async def test_a_lock_that_was_broken_during_the_outage_is_not_taken_again(rig):
    """The host still thinks that the run is connected, and the run does not hear of `unlock`."""
    limits = of_host(rig.limits, "node1")
    earlier = Locked({"node1": rig.mine["node1"]}, ANNA, rig.limits)
    await earlier.__aenter__()
    earlier._locks[0].expect_end()
    assert await break_lock(rig.theirs["node1"], await look(rig.theirs["node1"], limits), limits)
    await earlier.__aexit__(None, None, None)
    with pytest.raises(HostError, match="`meshctl unlock` had it"):
        await Locked(rig.mine, ANNA, rig.limits, after=earlier).__aenter__()


async def test_a_lock_that_has_expired_is_taken_again(rig):
    """A suspended controller keeps its connections, but sends no heartbeat."""
    rig.limits = replace(rig.limits, host=2)

    async def still_held():
        return "" if rig.mine["node1"].cut_off else "it is held"

    async def work(host):
        if rig.attempts == 1:
            rig.mine["node1"].guard._dialogue.write = lambda _heartbeat: None
            await until("the lock to expire", still_held, timeout=20, every=0.02)
        await host.run(["true"], reason="test")

    assert ((await rig.run(rig.step("pause", work))).ok, rig.attempts) == (True, 2)


async def test_a_host_that_does_not_return_is_named(rig, server):
    rig.patience = 0.5

    async def refuse_logins():
        server.users = set()

    other = rig.step("other", lambda host: host.run(["true"], reason="test"), node=1)
    lost = rig.step("cut", rig.cutting_once(refuse_logins, ["node1"]))
    report = await rig.run([lost, other], rig.step("last", lambda host: host.query(["true"])))

    assert states(report) == {
        "cut@node1": StepState.FAILED,
        "other@node2": StepState.CHANGED,
        "last@node1": StepState.BLOCKED,
    }
    assert not report.interrupted
    assert report.notes[0].startswith("node1 did not return within 0.5 s: ")
    assert any(line.startswith("cut@node1: failed; node1: ") for line in rig.operator.said)


async def test_a_host_that_returns_with_another_key_is_not_used(rig, server):
    async def replace_the_host():
        await server.reinstall()
        server.commands.clear()

    report = await rig.run(rig.step("cut", rig.cutting_once(replace_the_host)))
    assert (states(report), server.commands) == ({"cut@node1": StepState.FAILED}, [])
    assert report.notes[0].startswith("node1 was not trusted again: ")


async def test_a_step_that_always_cuts_its_connection_is_given_up(rig):
    async def work(host):
        rig.cut("node1")
        await host.query(["true"])

    report = await rig.run(rig.step("cut", work))
    assert (states(report), rig.attempts) == ({"cut@node1": StepState.FAILED}, REPEATS + 1)
    assert "so the run gave up" in report.notes[-1]


async def test_an_error_that_hides_the_lost_connection_is_repeated_too(rig):
    async def work(host):
        if rig.attempts == 1:
            rig.cut("node2")
            raise WaitError("a peer", 1)

    assert (await rig.run(rig.step("wait", work))).ok


@pytest.mark.parametrize("error", [HostError("node1", "broken"), RolledBackError("node1", "cut off", ())])
async def test_a_real_failure_is_not_repeated(rig, error):
    async def work(host):
        if isinstance(error, RolledBackError):
            rig.cut("node1")
        raise error

    report = await rig.run(rig.step("fail", work))
    assert (states(report), rig.attempts, report.notes) == ({"fail@node1": StepState.FAILED}, 1, ())


async def test_a_rollback_is_repeated_once_if_no_host_was_reachable(rig):
    async def work(host):
        rig.cut()
        raise RolledBackError(host.name, "cut off", ())

    report = await rig.run(rig.step("change", work))
    assert (states(report), rig.attempts) == ({"change@node1": StepState.FAILED}, 2)


async def test_an_inspection_without_a_connection_is_repeated_before_any_change(rig):
    """An inspection tolerates errors, so it may have missed a reason to refuse the run."""
    calls = []

    class Inspecting(Operation):
        recorded = False

        async def look(self, cluster, emit):
            calls.append("look")
            if calls == ["look"]:
                await rig.mine["node2"].close()

        async def run(self, session):
            calls.append("run")
            if not session.resumed:  # This loss happens outside any step.
                await rig.cutting_once()(session.cluster.leader)
            return await Steps([]).run(session)

    assert (await rig.run(operation=Inspecting())).ok
    assert calls == ["look", "look", "run", "run"]


@dataclass
class OvertakenOnce(Steps):
    is_interactive: bool = True
    questions: int = 0

    async def look(self, _cluster, _emit):
        self.questions += 1

    def can_ask_again(self):
        return self.is_interactive

    async def run(self, session):
        if self.questions == 1:
            raise OvertakenError("node1", "another run has applied a different topology")
        return await super().run(session)


async def test_an_overtaken_run_asks_again_only_if_it_has_asked_before(rig):
    steps = in_turn(rig.step("work", lambda host: host.run(["true"], reason="test")))
    asking = OvertakenOnce(steps, recorded=False)
    assert ((await rig.run(operation=asking)).ok, asking.questions) == (True, 2)
    with pytest.raises(OvertakenError):
        await rig.run(operation=OvertakenOnce(steps, recorded=False, is_interactive=False))
    await rig.all_free()


async def test_the_lock_is_dated_from_when_it_was_taken_and_not_from_the_start_of_the_run(rig):
    seen = []

    async def read_lock(host):
        seen.append((await look(host, of_host(rig.limits, host.name))).holder)

    began = datetime.now(UTC).strftime(TIME)
    await rig.run(rig.step("read", read_lock))
    assert seen[0].since >= began > ANNA.since
    assert replace(seen[0], since=ANNA.since) == ANNA
