"""The state that the trials of a rehearsal share, and the checks that follow every trial."""

from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field

from meshctl.contract.cluster import Cluster
from meshctl.errors import MeshctlError
from meshctl.host.wait import until
from meshctl.lab.names import paths
from meshctl.reminders import waiting_for
from meshctl.state import StateFolder
from meshctl.topology.instances import Entry, entries

from . import instances
from .load import PINGERS, Load
from .result import Phase, Result
from .twin import Twin


class PhaseFailedError(Exception):
    """A phase recorded a problem, so the remaining trials are skipped."""


def stop_at_problems(phase: Phase) -> None:
    """Raise PhaseFailedError if the phase has a problem."""
    if phase.problems:
        raise PhaseFailedError


@dataclass
class Stage:
    """A twin with its test load, and the result so far."""

    twin: Twin
    load: Load
    result: Result
    progress: Callable[[str], None]
    ports: list[Entry] = field(default_factory=list)
    """The restored instances whose ports must answer after every trial."""

    @contextmanager
    def phase(self, name: str, *, setup: bool = False, failure: type[MeshctlError] = MeshctlError) -> Iterator[Phase]:
        """Add a phase to the result, with any error of type `failure` as its problem. Raises PhaseFailedError."""
        phase = Phase(name, setup)
        self.result.phases.append(phase)
        self.progress(name)
        try:
            with waiting_for(f'the phase "{name}"'):
                yield phase
        except failure as error:
            phase.add_error(error)
        finally:
            phase.finish()
        stop_at_problems(phase)

    @asynccontextmanager
    async def trial(self, name: str) -> AsyncIterator[Phase]:
        """Run a phase after which the twin must be healthy and run the same instances, and record their restarts."""
        with self.phase(name) as phase:
            async with self.twin.hosts() as hosts:
                before = await instances.start_times(hosts)
            yield phase
            if not phase.problems:
                await self.check_health(phase, list(before))
            async with self.twin.hosts() as hosts:
                after = await instances.start_times(hosts)
            restarted = (name for name, started in before.items() if after.get(name, started) != started)
            phase.restarted = sorted(name for name in restarted if not name.startswith(PINGERS))

    async def check_health(self, phase: Phase, names: list[str]) -> None:
        """Wait for all gates, the test load, the named instances and their ports."""
        await self.twin.verify(phase)
        if phase.problems:
            return
        topology, seconds = self.twin.topology, self.twin.topology.timeouts.of_gate()
        running = set(names) - {str(one) for one in entries(topology.incus.instances) if not one.section.running}
        async with self.twin.hosts() as hosts:
            await self.load.wait_for_answers(hosts)
            await until("the instances", lambda: instances.not_running(hosts, running), timeout=seconds, every=1)
            cluster = Cluster(topology, hosts, StateFolder(paths(self.twin.name).state))
            phase.problems += await instances.closed_ports(cluster, self.ports)
        phase.finish_step("check the load and the instances", ok=not phase.problems)
