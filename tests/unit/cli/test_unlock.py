"""What `unlock` says and asks; what it does is in tests/ssh/test_lock.py and tests/lab/bootstrap/test_lock.py."""

from dataclasses import replace

import pytest

from meshctl.cli.commands.unlock import Outcome, _result_lines, as_json, break_locks, show
from meshctl.errors import ConnectError
from meshctl.host.clusterlock import Shown
from meshctl.host.fake import FakeHost
from meshctl.host.holder import Holder
from tests.unit.cli.schemas import check_fields

ANNA = Holder("anna", "laptop7", "2026-11-20 11:40:51 UTC", "20261120T114051Z-bootstrap", "4711")
LOCKS = {name: Shown(f"epoch{name}", ANNA) for name in ("node1", "node2")}
AWAY = ConnectError("node3", "port 22 of 10.0.0.3 does not answer")


def test_the_holder_is_shown_once() -> None:
    assert "\n".join(show("triangle", LOCKS)).splitlines() == [
        "triangle is locked by a run that is still active:",
        "  who      anna",
        "  where    laptop7",
        "  since    2026-11-20 11:40:51 UTC",
        "  run      20261120T114051Z-bootstrap",
        "  process  4711",
        "  hosts    node1, node2",
    ]
    assert list(show("triangle", {})) == ["triangle is not locked."]


def test_outcomes() -> None:
    done = Outcome("triangle", LOCKS, (), frozenset(LOCKS))
    assert done.exit_code == 0
    assert list(_result_lines(done)) == [
        "the lock was broken on node1, node2; the other run stops before its next change"
    ]
    assert Outcome("triangle", {}, ()).exit_code == 0
    assert replace(done, unreachable=(AWAY,)).exit_code == 1
    assert next(_result_lines(replace(done, unreachable=(AWAY,)))) == f"not unlocked: {AWAY}"
    assert replace(done, refusal="no").exit_code == 1
    assert "already released the lock on node2" in [*_result_lines(replace(done, broken=frozenset({"node1"})))][-1]


async def test_a_host_that_fails_keeps_none_of_the_others() -> None:
    hosts = {
        "node1": FakeHost("node1").on("sh -c *", status=1, stderr="flock: no space"),
        "node2": FakeHost("node2").on("sh -c *"),
    }
    done = await break_locks(hosts, Outcome("triangle", LOCKS, (AWAY,)))
    assert done.broken == {"node2"}
    assert done.exit_code == 1
    said = list(_result_lines(done))
    assert said[0] == f"not unlocked: {AWAY}"
    assert said[1].startswith("not unlocked: node1: flock: no space")
    assert said[2:] == ["the lock was broken on node2; the other run stops before its next change"]


def test_json_is_what_its_schema_says() -> None:
    for outcome in (Outcome("triangle", {}, ()), Outcome("triangle", LOCKS, (AWAY,), frozenset({"node1"}))):
        found = check_fields("unlock", as_json(outcome))
        assert [lock["broken"] for lock in found["locks"]] == [True, False][: len(outcome.locks)]


def test_hosts_that_cannot_be_reached(capsys: pytest.CaptureFixture[str], run_unreachable) -> None:
    assert run_unreachable("unlock") == 1
    captured = capsys.readouterr()
    assert captured.out == ""
    assert "1 of 1 hosts can't be reached" in captured.err
