"""Two operators on one cluster: real processes that race, die and stop."""

import asyncio
import json
import selectors
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import pytest

from meshctl.host.clusterlock import locked
from meshctl.host.holder import Holder
from tests.lab.conftest import ROOT, Lab
from tests.lab.failing import inside
from tests.lab.guests import wait_for
from tests.lab.steps import NODES

pytestmark = pytest.mark.lab

DRIFT = "service password-encryption"
BOOTSTRAP = ("--yes", "--only", "system", "frr")
"""Of what was changed here; all else, and the smoke test after any change, has nothing to do with locks."""

CONF = "/etc/frr/frr.conf"
SYSCTLS = "/etc/sysctl.d/90-meshctl.conf"


class Run:
    """A bootstrap in a process of its own; its progress goes to a pipe."""

    def __init__(self, lab: Lab) -> None:
        command = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "bootstrap", lab.topology, *BOOTSTRAP]
        self.process = subprocess.Popen(
            command, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, bufsize=1
        )

    def until_says(self, words: str, seconds: float = 60) -> None:
        assert self.process.stderr
        deadline = time.monotonic() + seconds
        with selectors.DefaultSelector() as selector:
            selector.register(self.process.stderr, selectors.EVENT_READ)
            while selector.select(max(0, deadline - time.monotonic())):
                line = self.process.stderr.readline()
                if words in line:
                    return
                assert line, f"it ended without saying {words!r}"
        pytest.fail(f"it did not say {words!r} within {seconds} s")

    def signal(self, number: signal.Signals) -> None:
        self.process.send_signal(number)

    def pause_before_connecting(self) -> None:
        self.until_says("connecting to")
        self.signal(signal.SIGSTOP)

    def end(self, seconds: float = 120) -> tuple[int, str]:
        _, said = self.process.communicate(timeout=seconds)
        return self.process.returncode, said


@contextmanager
def bootstrap(lab: Lab) -> Iterator[Run]:
    run = Run(lab)
    try:
        yield run
    finally:
        run.process.kill()
        run.process.communicate()


def locks(lab: Lab) -> list[dict[str, Any]]:
    """Who holds which host; looking breaks nothing."""
    found: dict[str, Any] = json.loads(lab.call("-o", "json", "unlock", lab.topology).stdout)
    return list(found["locks"])


def test_of_two_at_once_one_is_refused(cluster: Lab) -> None:
    drift(cluster)
    with bootstrap(cluster) as one, bootstrap(cluster) as other:
        # Python can take longer to start than a run takes, so both wait here until the slower one is ready.
        with ThreadPoolExecutor() as pool:
            list(pool.map(Run.pause_before_connecting, (one, other)))
        for run in (one, other):
            run.signal(signal.SIGCONT)
        ends = sorted((one.end(), other.end()))
    assert [code for code, _ in ends] == [0, 5], ends
    assert "error: node1: locked by " in ends[1][1]
    assert locks(cluster) == []


@pytest.mark.long
def test_looking_goes_on_meanwhile(cluster: Lab) -> None:
    def look():
        assert [lock["host"] for lock in locks(cluster)] == list(NODES)
        assert cluster.call("unlock", cluster.topology).returncode == 1  # somebody has it, and nobody said yes
        assert cluster.call("verify", cluster.topology).returncode in {0, 4}
        assert cluster.call("plan", cluster.topology).returncode in {0, 2}

    async def hold_lock(connected):
        async with locked(connected.hosts, Holder.here("test")):
            await asyncio.to_thread(look)
            await connected.leader.run(["true"], reason="only the holder of the lock can run this")

    inside(cluster, hold_lock)


def test_a_run_with_nothing_to_do_needs_no_lock(cluster: Lab) -> None:
    assert cluster.report("bootstrap", cluster.topology, *BOOTSTRAP)["ok"]
    drift(cluster)

    def run_twice():
        assert cluster.call("bootstrap", cluster.topology, *BOOTSTRAP).returncode == 5
        cluster.ssh("node1", f"sed -i '/{DRIFT}/d' {CONF} && sed -i '$d' {SYSCTLS}")
        assert cluster.report("bootstrap", cluster.topology, *BOOTSTRAP)["changed"] == 0

    async def hold_lock(connected):
        # The lease of a stopped run could expire before the others have started.
        async with locked(connected.hosts, Holder.here("test"), say=print):
            await asyncio.to_thread(run_twice)

    inside(cluster, hold_lock)


def test_a_killed_run_holds_up_nobody(cluster: Lab) -> None:
    drift(cluster)
    with bootstrap(cluster) as run:
        run.until_says("preflight")
        run.signal(signal.SIGKILL)
        with bootstrap(cluster) as after:
            code, said = after.end()
    assert code == 0, said


@pytest.mark.long
def test_a_stopped_run_changes_nothing_after_its_lock_was_broken(cluster: Lab) -> None:
    drift(cluster)
    with bootstrap(cluster) as run:
        run.until_says("preflight")
        run.signal(signal.SIGSTOP)
        report = cluster.report("unlock", cluster.topology, "--yes", "triangle")
        assert {lock["host"]: lock["broken"] for lock in report["locks"]} == dict.fromkeys(NODES, True)
        wait_for("the end of the lock", lambda: not locks(cluster), 30)
        assert drifted(cluster), "the run had passed FRR before it was stopped"
        run.signal(signal.SIGCONT)
        code, said = run.end()
    assert code == 5, said
    assert drifted(cluster)
    assert cluster.report("bootstrap", cluster.topology, *BOOTSTRAP)["ok"]
    assert not drifted(cluster)


def drift(lab: Lab) -> None:
    """Give the next run something to change, because a run that finds nothing to do takes no lock.

    The change in `system` comes first, which leaves time to stop the run before it changes FRR.
    """
    lab.ssh("node1", f"echo >>{SYSCTLS} && echo '{DRIFT}' >>{CONF}")


def drifted(lab: Lab) -> bool:
    return DRIFT in lab.ssh("node1", "cat", CONF)
