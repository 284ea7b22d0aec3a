"""Two members of each version of Incus: evacuated, interrupted, restored, and lost."""

import os
import signal
from collections.abc import Iterator

import pytest

from meshctl.agent import database
from meshctl.roles.incus import evacuation, membership
from meshctl.topology import load
from tests.lab.conftest import ROOT, TRIANGLE
from tests.lab.incuspair import Member, pair

pytestmark = [pytest.mark.lab, pytest.mark.long]

EVACUATING, RESTORING = 3, 4
"""Incus' numbers for a member that an interrupted move has left behind, from 6.0.6 on."""


@pytest.fixture(params=["trixie", "trixie-backports"])
def members(request: pytest.FixtureRequest) -> Iterator[tuple[Member, Member]]:
    with pair(request.param) as found:
        yield found


def place(member: Member) -> str:
    return member.does("incus", "list", "-f", "csv", "-c", "L").stdout.strip()


def left_behind(member: Member, state: int) -> None:
    """As when the daemon dies in the middle of a move."""
    update = f"UPDATE nodes SET state = {state} WHERE name = 'node2'"  # noqa: S608  (no input)
    member.does("incus", "admin", "sql", "global", update)


async def test_a_member_is_marked_and_restored_in_every_state(members: tuple[Member, Member]) -> None:
    """Incus moves no instance for that: the role instances does (test_instances.py)."""
    first, node = members[0], load(ROOT / TRIANGLE).nodes[1]
    for _ in range(2):
        await evacuation.evacuate(node, first)
        assert (await evacuation.state(node, first), place(first)) == ("Evacuated", "node2")
    for _ in range(2):
        await evacuation.restore(node, first)
        assert (await evacuation.state(node, first), place(first)) == ("Online", "node2")
    if first.does("incus", "--version").stdout < "6.0.6":
        return
    for state, name in ((EVACUATING, "Evacuating"), (RESTORING, "Restoring")):
        left_behind(first, state)
        assert await evacuation.state(node, first) == name
        await evacuation.restore(node, first)
        assert (await evacuation.state(node, first), place(first)) == ("Online", "node2")
        left_behind(first, state)
        await evacuation.evacuate(node, first)
        assert (await evacuation.state(node, first), place(first)) == ("Evacuated", "node2")
        await evacuation.restore(node, first)


def test_the_recorded_schemas_are_those_of_the_daemon(members):
    series = ".".join(members[0].does("incus", "--version").stdout.split(".")[:2])
    assert series in database.TESTED
    for name in ("global", "local"):
        dump = members[0].does("incus", "admin", "sql", name, ".schema").stdout
        file = ROOT / f"tests/agent/data/incus-{series}-{name}.sql"
        if os.environ.get("UPDATE_GOLDEN"):
            file.write_text(dump)
        assert dump == file.read_text()


async def test_one_that_dies_evacuated_is_known_to_be_dead(members: tuple[Member, Member]) -> None:
    """Incus itself never calls it Offline."""
    (first, second), node = members, load(ROOT / TRIANGLE).nodes[1]
    await evacuation.evacuate(node, first)
    os.kill(int(second.pid), signal.SIGKILL)
    await membership.wait_offline(node, first)
    assert await evacuation.state(node, first) == "Evacuated"
