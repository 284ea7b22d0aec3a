"""A long wait says what it waits for, without flooding the output."""

import asyncio
import re
import time
from contextlib import suppress

from meshctl.contract.role import Problem
from meshctl.engine.events import Patience
from meshctl.engine.executor import Executor
from meshctl.engine.plan import Plan
from meshctl.engine.steps import gate
from meshctl.host.connect import connect
from meshctl.host.known_hosts import KnownHosts
from meshctl.reminders import Reminders, reminding, waiting_for
from meshctl.state import StateFolder
from tests.clusters import cluster_of
from tests.roles import golden

TRIANGLE = golden.topology("triangle")


async def test_an_hour_of_waiting_takes_few_lines():
    lines = []
    reminders = Reminders(lines.append)
    with reminding(reminders), waiting_for("a step"), waiting_for("a daemon", lambda: "it is starting"):
        began = time.monotonic()
        for seconds in range(0, 3600, 15):
            reminders.remind(began + seconds)
    reminders.remind(began + 9000)
    assert lines[0] == "waiting for a step (15 s): a daemon: it is starting"
    assert 10 < len(lines) < 20


async def test_concurrent_waits_share_one_line():
    lines, done = [], asyncio.Event()
    reminders = Reminders(lines.append)

    async def wait(name):
        with waiting_for(name):
            await done.wait()

    with reminding(reminders):
        waits = asyncio.gather(*map(wait, "abcde"))
        await asyncio.sleep(0)
        reminders.remind(time.monotonic() + 100)
        done.set()
        await waits
    assert [re.sub(r" \(\d+ s\)", "", line) for line in lines] == ["waiting for a; b; c; and 2 more"]


async def test_a_gate_says_what_it_waits_for():
    lines = []

    async def check(_cluster):
        return [] if any("no quorum" in line for line in lines) else [Problem("node1", "no quorum", "", "")]

    step = gate("ceph", check, Patience(lambda: 20, poll=0.01))
    with reminding(Reminders(lines.append, 0.01)):
        report = await Executor(Plan([step]), cluster_of(TRIANGLE, []), lambda _event: None).run()
    assert report.ok
    assert lines[-1].startswith(f"waiting for {step.id} (")


async def test_a_host_that_is_booting_is_named(tmp_path):
    lines = asyncio.Queue()

    async def never_opens(*_target):
        await asyncio.Event().wait()

    known = KnownHosts(StateFolder(tmp_path), accept_new=False)
    with reminding(Reminders(lines.put_nowait, 0.01)):
        task = asyncio.create_task(connect(TRIANGLE.nodes[0], TRIANGLE.ssh, known, open_socket=never_opens))
    line = await asyncio.wait_for(lines.get(), 20)
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task
    assert line.startswith("waiting for an SSH connection to node1")


async def test_a_wait_says_when_its_first_limit_expires():
    reminders = Reminders(print)
    with reminding(reminders), waiting_for("a step", timeout=600), waiting_for("a daemon", lambda: "down", timeout=90):
        assert reminders.long_waits(time.monotonic()) == {}
        waits = reminders.long_waits(time.monotonic() + 30)
        assert "gives up" not in reminders.long_waits(time.monotonic() + 100)["a step"]
    assert list(waits) == ["a step"]
    assert re.fullmatch(r"a step \(3\d s, gives up in [56]\d s\): a daemon: down", waits["a step"])
