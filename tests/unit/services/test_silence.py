"""The one look at a silent daemon, and what health checks, `status` and `doctor` make of it."""

from dataclasses import replace

import pytest

from meshctl.cli.commands import status
from meshctl.condition.causes import add_causes
from meshctl.condition.gather import Examination
from meshctl.contract.condition import TOO_SLOW, UNREACHABLE, Condition, Finding, Part, State
from meshctl.contract.role import Problem
from meshctl.engine.events import Patience
from meshctl.engine.executor import Executor
from meshctl.engine.plan import Plan
from meshctl.engine.silent_daemons import INTERVAL, SilentDaemons
from meshctl.engine.steps import gate
from meshctl.host import overload, text
from meshctl.host.fake import FakeHost
from meshctl.roles.time.status import condition as clock_condition
from meshctl.services.systemd.silence import why_silent
from tests.clusters import cluster_of
from tests.fakes.daemon_states import DENIED, OSD_LOG, set_daemon
from tests.fakes.membership_host import Nobody
from tests.roles import golden
from tests.unit.cli.conditions import plain, report

MESH = golden.topology("triangle")
OSD, CHRONY, INCUS = "ceph-osd@1.service", "chrony.service", "incus.service"
OSD_DOWN = Problem("node2", "osd.1 is down", "up", "down", advice="Check the disk.", unit=OSD)
BUSY = "some avg10=99.00 avg60=99.00 avg300=99.00 total=1\n"


async def silence(unit, state, topology=MESH, **more):
    return await why_silent(topology, set_daemon(FakeHost("node2"), unit, state, **more), unit)


def cluster_with(unit, state, **more):
    cluster = cluster_of(MESH)
    set_daemon(cluster.hosts["node2"], unit, state, **more)
    return cluster


@pytest.mark.parametrize("package", ["", "not-installed", "config-files"])
@pytest.mark.parametrize(
    ("state", "load"), [("inactive dead", "not-found"), ("inactive dead", "masked"), ("active running", "not-found")]
)
async def test_a_removed_package_is_named_whatever_it_has_left_of_its_unit(package, state, load):
    found = await silence(CHRONY, state, load=load, package=package)
    assert (found.cause, found.lasting) == ("the package chrony is not installed", True)
    assert found.advice == f"Run `meshctl bootstrap {MESH.source}` to install chrony on node2."


async def test_an_owner_who_installs_the_packages_is_told_to_install_it():
    topology = replace(MESH, packages=MESH.packages.model_copy(update={"install": False}))
    found = await silence(CHRONY, "inactive dead", topology, load="not-found", package="")
    assert found.advice.startswith("On node2, run `apt-get install -y chrony`.")


@pytest.mark.parametrize(
    ("unit", "load", "cause", "command"),
    [
        (OSD, "masked", f"{OSD} is masked", f"`systemctl unmask {OSD}`"),
        (OSD, "not-found", f"the unit {OSD} does not exist", "`dpkg -S ceph-osd@.service`"),
        ("meshctl-healing.service", "not-found", "the unit meshctl-healing.service does not exist", "to create it"),
    ],
)
async def test_a_missing_or_masked_unit_is_named(unit, load, cause, command):
    found = await silence(unit, "inactive dead", load=load)
    assert found.cause == cause
    assert command in found.advice


async def test_a_failed_daemon_is_quoted_without_the_lines_of_systemd():
    found = await silence(OSD, "failed failed", log=OSD_LOG)
    assert (found.cause, found.errors, found.lasting) == (f"{OSD} has failed", (DENIED,), True)


@pytest.mark.parametrize(
    ("state", "package"),
    [
        ("active running", "installed"),
        ("activating start", "installed"),
        ("activating start-post", "installed"),
        ("inactive dead", "installed"),
        ("inactive dead", "half-installed"),
        ("inactive dead", "unpacked"),
        ("active running", ""),
    ],
)
async def test_errors_of_a_daemon_that_starts_waits_or_is_upgraded_are_no_cause(state, package):
    assert await silence(OSD, state, package=package, log="error: unable to reach the monitors\n") is None


async def test_a_host_that_does_not_answer_shows_no_cause():
    assert await why_silent(MESH, Nobody("node2"), OSD) is None


class Waiting:
    """A health check that is repeated at chosen times."""

    def __init__(self, cluster):
        self.now = 0.0
        self._daemons = SilentDaemons(cluster, lambda: self.now)

    async def ends_after(self, seconds, problem=OSD_DOWN):
        self.now += seconds
        (found,) = await self._daemons.mark_hopeless([problem])
        return found.final


async def test_a_short_silence_costs_no_query_and_a_failed_daemon_ends_the_wait_at_the_second_look():
    cluster = cluster_with(OSD, "failed failed", log=OSD_LOG)
    wait = Waiting(cluster)
    assert [await wait.ends_after(0), await wait.ends_after(INTERVAL - 1)] == [False, False]
    assert cluster.hosts["node2"].queried == []
    assert [await wait.ends_after(seconds) for seconds in (1, INTERVAL - 1, 1)] == [False, False, True]


@pytest.mark.parametrize(
    ("unit", "state"),
    [(OSD, "activating auto-restart"), (INCUS, "failed failed"), ("ceph-mgr@node2.service", "failed failed")],
)
async def test_a_daemon_that_will_be_started_again_does_not_end_the_wait(unit, state):
    wait = Waiting(cluster_with(unit, state, log=OSD_LOG))
    assert not any([await wait.ends_after(INTERVAL, replace(OSD_DOWN, unit=unit)) for _ in range(5)])


async def test_a_daemon_that_was_started_between_two_failures_does_not_end_the_wait():
    cluster = cluster_of(MESH)
    wait = Waiting(cluster)
    for state in ("failed failed", "failed failed", "activating start", "failed failed"):
        set_daemon(cluster.hosts["node2"], OSD, state)
        assert not await wait.ends_after(INTERVAL)


async def failed_gate(cluster, seconds):
    async def check(_cluster):
        return [OSD_DOWN]

    cluster.hosts["node2"].files[overload.PRESSURE] = text(BUSY)
    plan = Plan([gate("ceph_osd", check, Patience(lambda: seconds, poll=0.001))])
    (result,) = (await Executor(plan, cluster, lambda _: None).run()).results
    return result.problems[0]


async def test_a_gate_ends_with_the_error_of_a_failed_daemon_long_before_its_timeout():
    cluster = cluster_with(OSD, "failed failed", log=OSD_LOG)
    hasty = replace(MESH, timeouts=MESH.timeouts.model_copy(update={"slow": 0.001}))
    problem = await failed_gate(replace(cluster, topology=hasty), 60)
    assert (problem.final, problem.seen, problem.advice) == (True, f"{OSD} has failed\n{DENIED}", "Check the disk.")


async def test_a_gate_that_times_out_blames_the_load_only_without_a_cause_and_after_its_advice():
    restarting = await failed_gate(cluster_with(OSD, "activating auto-restart", log=OSD_LOG), 0.01)
    assert (DENIED in restarting.seen, restarting.advice) == (True, "Check the disk.")
    running = await failed_gate(cluster_with(OSD, "active running"), 0.01)
    assert running.advice.startswith("Check the disk.\nThese hosts are slow")


async def test_no_host_is_asked_about_a_healthy_or_an_unreachable_daemon():
    cluster = cluster_of(MESH)
    parts = {"node1": Part(State.HEALTHY), "node2": Part(State.BROKEN, UNREACHABLE)}
    reports = {"incus": Condition(State.DEGRADED, "", parts, unit=INCUS)}
    assert await add_causes(cluster, reports) == reports
    assert [host.queried for host in cluster.hosts.values()] == [[], [], []]


async def test_status_and_doctor_name_a_removed_chrony():
    cluster = cluster_of(MESH)
    for host in cluster.hosts.values():
        set_daemon(host, CHRONY, "inactive dead", load="not-found", package="config-files").on("chronyc *", status=127)
    found = Examination(MESH, await add_causes(cluster, {"time": await clock_condition(cluster)}))
    assert "  seen:     the package chrony is not installed" in report(found)
    assert f"  advice:   Run `meshctl bootstrap {MESH.source}` to install chrony on node2." in report(found)
    screen = list(status.lines(found, style=plain, columns=None, doctor=""))
    assert "  cause: node2: the package chrony is not installed" in screen


async def test_a_late_daemon_that_has_failed_is_not_blamed_on_the_load():
    reports = {"incus": Condition(State.DEGRADED, "", {"node2": Part(State.UNKNOWN, TOO_SLOW)}, unit=INCUS)}
    assert "Overloaded." in Examination(MESH, reports, overload="Overloaded.").late_findings[0].fix
    explained = await add_causes(cluster_with(INCUS, "failed failed", log="Error: no space left\n"), reports)
    assert explained["incus"].problems[0].seen == f"{INCUS} has failed\nError: no space left"
    assert Examination(MESH, explained, overload="Overloaded.").late_findings == ()


async def test_a_known_issue_gets_the_last_error_or_the_way_to_its_package():
    stopped = Finding("stopped-osd", "node2", "osd.1 is not running", "Start it.", unit=OSD)
    reports = {"ceph_health": Condition(State.DEGRADED, "", findings=(stopped,))}
    (failed,) = (await add_causes(cluster_with(OSD, "failed failed", log=OSD_LOG), reports))["ceph_health"].findings
    assert (failed.evidence, failed.fix) == (f"osd.1 is not running. Its log ends with: {DENIED}", "Start it.")
    (removed,) = (await add_causes(cluster_with(OSD, "failed failed", package=""), reports))["ceph_health"].findings
    assert removed.evidence == "osd.1 is not running, because the package ceph-osd is not installed"
    assert "to install ceph-osd on node2" in removed.fix
