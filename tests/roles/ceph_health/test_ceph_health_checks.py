"""Warnings of what was, which stop nothing, and what is known about the others."""

from typing import Any

import pytest

from meshctl.roles.ceph_health import checks
from meshctl.roles.ceph_health.role import CephHealthRole
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost, World
from tests.roles import golden

CLEAN = {"pgs_by_state": [{"state_name": "active+clean", "count": 33}], "num_pgs": 33, "num_pools": 2}


def status(**muted: bool) -> dict[str, Any]:
    """A cluster that warns of these checks."""
    found = {name: {"summary": {"message": name.lower()}, "muted": quiet} for name, quiet in muted.items()}
    return {"health": {"status": "HEALTH_WARN", "checks": found}, "pgmap": CLEAN}


async def verify(told: dict[str, Any]) -> tuple[list[str], list[str]]:
    """What the gate complains about, and what it only notes."""
    notes: list[str] = []
    host = CephHost(name="node1", world=World(status=told))
    cluster = cluster_of(golden.topology("triangle"), [host], note=notes.append)
    return [problem.seen for problem in await CephHealthRole(cluster.topology).verify(cluster)], notes


@pytest.mark.parametrize("check", sorted(checks.NON_BLOCKING))
async def test_what_was_is_noted_and_stops_nothing(check: str) -> None:
    problems, (note,) = await verify(status(**{check: False}))
    assert problems == []
    assert check in note
    assert checks.advice(check)


@pytest.mark.parametrize("past", ["RECENT_CRASH", "OSD_SLOW_PING_TIME_BACK"])
async def test_only_a_present_check_that_is_not_muted_stops_the_run(past: str) -> None:
    problems, notes = await verify(status(**{past: False}, OSD_DOWN=False, POOL_FULL=True))
    assert problems == ["OSD_DOWN: osd_down"]
    assert len(notes) == 1


async def test_a_warning_without_a_reason_is_one_all_the_same() -> None:
    problems, _ = await verify(status())
    assert problems == ["HEALTH_WARN: for an unknown reason"]


def test_copies_that_differ_have_a_cure() -> None:
    assert "`ceph pg repair PG`" in checks.advice("PG_DAMAGED")


async def test_an_informational_check_is_not_a_problem() -> None:
    check = {"severity": "HEALTH_OK", "summary": {"message": "Some pool(s) have the noscrub flag(s) set"}}
    health = {"status": "HEALTH_OK", "checks": {"POOL_SCRUB_FLAGS": check}}
    assert await verify({"health": health, "pgmap": CLEAN}) == ([], [])
