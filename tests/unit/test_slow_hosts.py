"""`timeouts.slow` scales the defaults, progress extends a wait, and an overload is named as such."""

import asyncio
import itertools
from dataclasses import replace

import pytest

from meshctl.condition.margin import collect_facts, may_fail
from meshctl.contract.condition import TOO_SLOW, Condition, Part, State
from meshctl.contract.role import Problem
from meshctl.engine.events import Patience
from meshctl.engine.executor import Executor
from meshctl.engine.plan import Plan
from meshctl.engine.steps import gate
from meshctl.errors import WaitError
from meshctl.host import overload, quoting
from meshctl.host.base import text
from meshctl.host.wait import Remaining, until
from meshctl.operations.rehearsal.result import Issue, Phase, Result, local_overload
from meshctl.operations.run_log import RunLog
from meshctl.topology.settings import Ssh, Timeouts
from tests.clusters import cluster_of
from tests.roles import golden

MESH = golden.topology("triangle")
BUSY, CALM = (f"some avg10={share} avg60=1.00 avg300=1.00 total=5\n" for share in ("98.96", "12.00"))


def test_slow_multiplies_a_default_but_not_a_value_that_is_set():
    slow, own = Timeouts(slow=3), Timeouts(slow=3, gate=120, command=60)
    assert (slow.of_gate(), slow.unless_set(slow, "command"), slow.unless_set(Ssh(), "connect_timeout")) == (
        360,
        180,
        45,
    )
    assert (own.of_gate(), own.unless_set(own, "command")) == (120, 60)


def test_scripts_get_the_factor_as_a_whole_number():
    assert b" MESHCTL_SLOW=3" in quoting.one_line(["true"], 5, sudo=False, slow=2.5)


def probe_of(amounts):
    async def probe():
        return Remaining("work is left", left) if (left := next(amounts)) else ""

    return probe


async def test_a_wait_does_not_expire_while_less_and_less_is_left():
    amounts = iter(range(5, -1, -1))
    await until("the work", probe_of(itertools.chain([9], amounts)), timeout=0.2, every=0.06)
    assert list(amounts) == []


async def test_a_wait_expires_if_the_amount_only_varies():
    with pytest.raises(WaitError, match="work is left"):
        await until("the work", probe_of(itertools.cycle([3, 2])), timeout=0.05, every=0.01)


@pytest.mark.parametrize(("pressure", "advice"), [(BUSY, "overloaded: node2. Reduce"), (CALM, "")])
async def test_a_health_check_that_runs_out_of_time_names_an_overloaded_host(pressure, advice):
    async def check(_cluster):
        return [Problem("node1", "Ceph is not healthy", "", "")]

    cluster = cluster_of(MESH)
    cluster.hosts["node2"].files[overload.PRESSURE] = text(pressure)
    report = await Executor(Plan([gate("ceph", check, Patience(lambda: 0.01))]), cluster, lambda _: None).run()
    ((problem,),) = (result.problems for result in report.results)
    assert (advice in problem.advice, bool(problem.advice)) == (True, bool(advice))


@pytest.mark.parametrize(("seconds", "ok"), [(0.01, True), (0, False)])
async def test_a_health_check_whose_first_attempt_used_up_its_time_is_repeated(seconds, ok):
    answers = iter([[Problem("node1", "OVN_Northbound server", "a member", "no answer")], []])

    async def check(_cluster):
        await asyncio.sleep(0.02)
        return next(answers)

    plan = Plan([gate("ovn", check, Patience(lambda: seconds))])
    assert (await Executor(plan, cluster_of(MESH), lambda _: None).run()).ok == ok


def test_a_late_reply_makes_the_margin_unknown_instead_of_proving_a_fault():
    uplinks = Condition(State.DEGRADED, "", {"node2": Part(State.UNKNOWN, TOO_SLOW)}, uplinks=frozenset({"node1"}))
    facts = collect_facts(MESH, ["node1", "node2", "node3"], {"gateway_watch": uplinks})
    assert [one.about for one in may_fail(facts, "node1")] == ["late replies"]
    assert [one.about for one in may_fail(replace(facts, late=frozenset()), "node1")] == ["the uplink"]


@pytest.mark.parametrize(("pressure", "verdict"), [(BUSY, "inconclusive"), (CALM, "failed")])
def test_a_rehearsal_that_ran_out_of_time_on_an_overloaded_machine_has_not_failed(tmp_path, pressure, verdict):
    (tmp_path / "cpu").write_text(pressure)
    late = Issue("", "waited 240 s for the twin to be healthy", advice=local_overload(tmp_path / "cpu"))
    assert Result("mesh", phases=[Phase("upgrade", problems=[late])]).verdict == verdict


async def test_a_health_check_that_counts_its_remaining_work_is_logged(tmp_path):
    answers = iter([[Problem("node1", "Ceph is not clean", "", Remaining("3 peering", 3))], []])

    async def check(_cluster):
        return next(answers)

    with RunLog([tmp_path / "log"]) as log:
        report = await Executor(Plan([gate("ceph", check, Patience(lambda: 5))]), cluster_of(MESH), log.take).run()
    assert report.ok
    assert '"seen": "3 peering"' in (tmp_path / "log").read_text()
