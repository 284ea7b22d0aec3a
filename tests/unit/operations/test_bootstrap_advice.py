"""An examination advises a bootstrap only where it would not be refused."""

import ast
import asyncio
import re
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from meshctl.condition.gather import Examination
from meshctl.contract.advice import BootstrapFirst
from meshctl.contract.condition import Condition, Finding, State
from meshctl.contract.role import Problem, Role
from meshctl.engine.plan import bootstrap_plan
from meshctl.engine.preview import Previewer
from meshctl.errors import ConnectError, HostError, RefusedError
from meshctl.operations.bootstrap_advice import PREVIEW_EVERY, RecentRefusals, read_refusals, with_workable_advice
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.cli.conditions import LOCKED

MESH = golden.topology("triangle")
ROLES = Path(__file__).parents[3] / "roles"
START = BootstrapFirst("Run `meshctl bootstrap t.yaml` to start the OSD.")
LATER = "Free some space. Then run `meshctl bootstrap t.yaml`."
FOUND = Examination(
    MESH,
    {
        "ceph_health": Condition(
            State.DEGRADED,
            "",
            findings=(Finding("stopped-osd", "node1", "", START), Finding("system-disk-full", "node1", "", LATER)),
            problems=(Problem("node1", "", "", "", advice=START),),
        )
    },
)
REFUSAL = RefusedError("node2", "the disk has a file system", advice="Add `--wipe node2:/dev/sdb`.")
WAY_AROUND = "A bootstrap would be refused on node2: the disk has a file system. Add `--wipe node2:/dev/sdb`."


def advice_of(found):
    report = found.conditions["ceph_health"]
    return [*(finding.fix for finding in report.findings), *(problem.advice for problem in report.problems)]


def through(previewer_of):
    return partial(read_refusals, previewer_of=previewer_of)


def previewer_that_meets(error):
    class Failing(Role):
        name, summary = "failing", "raises the error"

        async def prepare(self, cluster):
            raise error

        async def verify(self, cluster):
            return []

    async def previewer(cluster):
        return Previewer(bootstrap_plan(MESH, [Failing(MESH)]), cluster)

    return previewer


def test_the_roles_mark_advice_that_begins_with_a_bootstrap():
    unmarked = [
        f"{file.relative_to(ROLES)}:{node.lineno}"
        for file in ROLES.rglob("*.py")
        for node in texts_of_problems(ast.parse(file.read_text()))
        if re.match(r"f?['\"]Run `?(meshctl )?bootstrap(?![^`]*--only)", ast.unparse(node))
    ]
    assert unmarked == []


def texts_of_problems(node):
    """Yield the strings that are neither marked, nor in an error that is raised, nor one step of several."""
    is_marked = isinstance(node, ast.Call) and ast.unparse(node.func) == "bootstrap_first"
    if isinstance(node, ast.Constant | ast.JoinedStr):
        yield node
    elif not is_marked and not isinstance(node, ast.Raise | ast.List):
        for child in ast.iter_child_nodes(node):
            yield from texts_of_problems(child)


async def test_a_refusal_takes_the_place_of_the_bootstrap():
    found = await with_workable_advice(FOUND, cluster_of(MESH), 60, through(previewer_that_meets(REFUSAL)))
    assert advice_of(found) == [WAY_AROUND, LATER, WAY_AROUND]


async def test_a_refusal_counts_although_another_role_never_answers():
    previewer = await previewer_that_meets(REFUSAL)(cluster_of(MESH))
    await previewer.try_steps()
    previewer.try_steps = asyncio.Event().wait

    async def hanging(_cluster):
        return previewer

    assert advice_of(await with_workable_advice(FOUND, cluster_of(MESH), 0.01, through(hanging)))[0] == WAY_AROUND


async def test_the_real_roles_are_previewed_without_a_change_on_hosts_where_every_command_fails():
    cluster = cluster_of(MESH)
    for host in cluster.hosts.values():
        host.on("*", status=1)
    assert await with_workable_advice(FOUND, cluster, 60) == FOUND
    assert all(host.queried and not host.ran and not host.written for host in cluster.hosts.values())


async def test_a_refused_edit_of_the_topology_counts():
    async def refusing(_cluster):
        raise REFUSAL

    assert advice_of(await with_workable_advice(FOUND, cluster_of(MESH), 60, through(refusing)))[0] == WAY_AROUND


@pytest.mark.parametrize("error", [HostError("node2", "the daemon does not answer"), KeyError("osd")])
async def test_an_error_that_is_no_refusal_leaves_the_advice(error):
    assert await with_workable_advice(FOUND, cluster_of(MESH), 60, through(previewer_that_meets(error))) == FOUND


async def test_a_host_that_is_down_must_come_back_first():
    found = await with_workable_advice(
        replace(FOUND, unreachable={"node3": ConnectError("node3", "off")}), cluster_of(MESH), 60
    )
    assert advice_of(found)[:2] == [f"First bring back node3, because a bootstrap needs all hosts. {START}", LATER]


@pytest.mark.parametrize("found", [Examination(MESH, {}), replace(FOUND, locks=LOCKED.locks)])
async def test_no_host_is_asked_without_such_advice_or_during_a_run(found):
    cluster = cluster_of(MESH)
    assert await with_workable_advice(found, cluster, 60) == found
    assert [host.queried for host in cluster.hosts.values()] == [[], [], []]


async def test_the_examiner_repeats_a_preview_only_when_it_is_old():
    times, previews = [0], []

    async def refusals_of(_cluster, _seconds):
        previews.append(times[-1])
        return []

    recent = RecentRefusals(lambda: times[-1], refusals_of)
    for now in (0, PREVIEW_EVERY - 1, PREVIEW_EVERY):
        times.append(now)
        await with_workable_advice(FOUND, cluster_of(MESH), 60, recent.read)
    assert previews == [0, PREVIEW_EVERY]
