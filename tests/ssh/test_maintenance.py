"""A host goes down on purpose while its run holds the lock: nobody else can have it, and it is retaken."""

import asyncio
import os
import shutil
import signal

import pytest

from meshctl.errors import LockedError, LostLockError, RefusedError, WaitError
from meshctl.host.clusterlock import RETAKE, locked, look
from meshctl.host.hostlock import HostLock, Limits
from meshctl.host.wait import until
from tests.ssh.operators import ANNA, BOB, Locked, Operators, apart, of_host, pid_of_holder


def go_down(limits: Limits, name: str) -> None:
    """The holder is killed, as every process is, and /run is empty afterwards."""
    own = of_host(limits, name)
    os.kill(pid_of_holder(own), signal.SIGKILL)
    shutil.rmtree(own.folder)


async def test_nobody_else_gets_the_lock_and_the_host_is_locked_again(operators: Operators, limits: Limits) -> None:
    """This also holds when the first host, which decides between runs, is away and is back before the run is."""
    mine, others = operators
    async with Locked(mine, ANNA, limits) as lease:
        async with lease.maintenance("node1"):
            assert (await mine["node1"].run(["echo", "reboot"], reason="test")).ok  # until it goes down
            go_down(limits, "node1")
            await mine["node1"].reconnect(seconds=5)
            with pytest.raises(LockedError, match="anna on laptop7"):
                async with Locked(others, BOB, limits):
                    pytest.fail("two have the lock")
        assert lease.lost is None
        assert (await mine["node1"].run(["echo", "on"], reason="test")).stdout == "on\n"
        shown = await look(others["node1"], of_host(limits, "node1"))
        assert shown
        assert shown.holder == ANNA
    assert await look(others["node1"], of_host(limits, "node1")) is None


async def test_another_run_that_is_about_to_be_refused_is_waited_for(operators: Operators, limits: Limits) -> None:
    mine, others = operators
    callbacks = {"on_revoked": _ignore, "again": _never, "say": _ignore}
    theirs = apart(HostLock(others["node1"], BOB, limits, series="bob", **callbacks), limits)
    async with Locked(mine, ANNA, limits) as lease:
        async with lease.maintenance("node1"):
            go_down(limits, "node1")
            await mine["node1"].reconnect(seconds=5)
            await theirs.take()
            leaving = asyncio.create_task(_later(theirs, lease))
        await leaving
        assert (await mine["node1"].run(["echo", "on"], reason="test")).stdout == "on\n"


async def _later(theirs: HostLock, lease: locked) -> None:
    """Let go once our first attempt was refused."""
    first = lease._locks[0]

    async def tried() -> str:
        return "" if lease._locks[0] is not first else "not yet"

    await until("an attempt", tried, timeout=RETAKE, every=0.01)  # A slow attempt is followed by a long pause.
    await theirs.release()


async def test_a_refused_attempt_is_not_reported_as_a_revoked_lock(operators, limits):
    """On a busy machine, the refusal and the end of the lock script arrive together, before the attempt is released."""
    mine, others = operators
    revocations = []
    callbacks = {"on_revoked": revocations.append, "again": _never, "say": _ignore}
    attempt = apart(HostLock(mine["node1"], ANNA, limits, series="anna", **callbacks), limits)
    async with Locked(others, BOB, limits):
        with pytest.raises(LockedError):
            await attempt.take()
        await asyncio.wait_for(attempt._pulse, 30)
        await attempt.release()
    assert revocations == []


async def test_a_host_that_cannot_be_locked_again_accepts_no_change(operators, limits, monkeypatch):
    monkeypatch.setattr("meshctl.host.clusterlock.RETAKE", 0.2)
    mine, others = operators
    async with Locked(mine, ANNA, limits) as lease:
        maintenance = lease.maintenance("node1")
        await maintenance.__aenter__()
        go_down(limits, "node1")
        await mine["node1"].reconnect(seconds=5)
        async with Locked({"node1": others["node1"]}, BOB, limits):
            with pytest.raises(WaitError, match="locked by bob"):
                await maintenance.__aexit__(None, None, None)
            with pytest.raises(LostLockError):
                await mine["node1"].run(["echo", "on"], reason="test")


async def test_without_another_host_nobody_goes(operators: Operators, limits: Limits) -> None:
    mine = operators[0]
    async with Locked(mine, ANNA, limits) as lease:
        for name in ("node2", "node3"):
            await mine[name].close()
        await until("the locks to end", lambda: _held_elsewhere(lease), timeout=5, every=0.01)
        with pytest.raises(RefusedError, match="no other host can hold"):
            async with lease.maintenance("node1"):
                pytest.fail("it went")


async def _held_elsewhere(lease):
    return ", ".join(lock.host.name for lock in lease._locks[1:] if lock.held)


async def test_the_only_host_of_a_cluster_is_locked_again_after_its_reboot(operators, limits):
    host = operators[0]["node1"]
    async with Locked({"node1": host}, ANNA, limits) as lease:
        async with lease.maintenance("node1"):
            go_down(limits, "node1")
            await host.reconnect(seconds=5)
        assert (await look(operators[1]["node1"], of_host(limits, "node1"))).holder == ANNA


async def test_when_all_others_were_lost_meanwhile_the_run_is_over(operators: Operators, limits: Limits) -> None:
    mine = operators[0]
    async with Locked(mine, ANNA, limits) as lease:
        maintenance = lease.maintenance("node1")
        await maintenance.__aenter__()
        go_down(limits, "node1")
        for name in ("node2", "node3"):
            await mine[name].close()
        await mine["node1"].reconnect(seconds=5)
        with pytest.raises(LostLockError):
            await maintenance.__aexit__(None, None, None)


def _ignore(*_: object) -> None:
    return


async def _never(_: HostLock) -> HostLock:
    raise AssertionError
