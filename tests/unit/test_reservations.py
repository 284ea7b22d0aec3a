"""The agents learn from the real script and files what a run is changing."""

import asyncio
import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.agent import reserved
from meshctl.agent.system import HOLDER, RESERVED, System
from meshctl.engine.executor import Executor
from meshctl.engine.plan import Plan
from meshctl.engine.steps import host_step, in_turn, with_healing
from meshctl.errors import HostError
from meshctl.host.holder import Holder
from meshctl.host.reservations import Reservations
from tests.clusters import cluster_of
from tests.roles import golden

RUN = Holder.here("restore")
NODE1 = reserved.host("node1")


class LocalHost:
    slow = 1

    async def query(self, argv, **_):
        await asyncio.to_thread(subprocess.run, argv, check=True)


class LostHost:
    slow = 1

    async def query(self, _argv, **_):
        raise HostError("node3", "the connection was lost")


HOSTS = {"node1": LocalHost(), "node3": LostHost()}


def lock(system, run):
    start = Path("/proc/self/stat").read_text().rpartition(") ")[2].split()[19]
    system.path(HOLDER).write_text(f"epoch {os.getpid()} {start}\n{run.encode()}\n")


@pytest.fixture
def system(tmp_path):
    (tmp_path / "run/meshctl").mkdir(parents=True)
    (tmp_path / "proc").symlink_to("/proc")
    lock(system := System(root=tmp_path), RUN)
    return system


def reservations_on(system, **times):
    return Reservations(folder=str(system.path(HOLDER).parent), **times)


async def until(condition):
    async with asyncio.timeout(30):
        while not condition():
            await asyncio.sleep(0.01)


async def test_each_step_pauses_healing_only_for_what_it_changes(system):
    cluster = replace(cluster_of(golden.topology("triangle")), reservations=reservations_on(system, linger=0))
    (first, second, _), seen = cluster.topology.nodes, []

    async def look(*_):
        hosts = [name for name in cluster.hosts if system.host_reserved(name)]
        instances = [name for name in ("web", "db") if system.reserved("default", name)]
        seen.append((hosts, instances, system.operated()))

    steps = in_turn(host_step(second, "reboot", look), with_healing(host_step(first, "restore", look), "web"))
    async with cluster.reservations.published(HOSTS, RUN):
        await look()
        await Executor(Plan(steps), cluster, lambda _: None).run()
    assert seen == [([], [], False), (["node2"], [], True), ([], ["web"], False)]


async def test_a_reservation_outlasts_its_step_but_not_a_long_wait(system):
    async with (run := reservations_on(system)).published(HOSTS, RUN):
        async with run.reserve(NODE1):
            pass
        async with run.suspended():
            assert not system.reservations()
        assert system.reservations() == [NODE1]


async def test_a_reservation_ends_although_no_further_step_begins(system):
    async with (run := reservations_on(system, linger=0.05, repeat=0.01)).published(HOSTS, RUN):
        async with run.reserve(NODE1):
            assert system.host_reserved("node1")
        await until(lambda: not system.reservations())


async def test_a_rebooted_host_is_told_again(system):
    async with reservations_on(system, repeat=0.01).published(HOSTS, RUN, NODE1):
        system.path(RESERVED).unlink()
        await until(lambda: system.reservations() == [NODE1])
        assert not system.host_reserved("node2")


async def test_an_earlier_run_has_no_say_about_a_run_that_has_published_nothing_yet(system):
    async with (earlier := reservations_on(system)).published(HOSTS, RUN):
        lock(system, Holder.here("upgrade"))
        async with earlier.reserve(reserved.instance("web")):
            assert system.host_reserved("node2")


async def test_a_killed_run_reserves_nothing(system):
    async with reservations_on(system).published(HOSTS, RUN, reserved.CLUSTER):
        system.path(HOLDER).write_text(f"epoch {os.getpid()} 0\n{RUN.encode()}\n")
        assert not system.reservations()
