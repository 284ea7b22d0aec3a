"""End the wait of a health check when a daemon that it waits for cannot come back by itself."""

import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.services.systemd.silence import Silence, read_silences, with_cause

INTERVAL = 10.0
"""The seconds for which a daemon may be silent before the first look at its unit, and between two looks."""


class SilentDaemons:
    """The daemons for which one health check waits.

    A cause ends the wait only if two looks in a row find it. A single look could fall between the end of a daemon and
    its restart by the observer, or by a package's script.
    """

    def __init__(self, cluster: Cluster, clock: Callable[[], float] = time.monotonic) -> None:
        self._cluster, self._clock = cluster, clock
        self._due: dict[tuple[str, str], float] = {}
        self._last: dict[tuple[str, str], Silence] = {}

    async def mark_hopeless(self, problems: Sequence[Problem]) -> tuple[Problem, ...]:
        """Return the problems of one attempt. Those whose daemon will not come back are final and have their cause."""
        now = self._clock()
        next_look = now + self._cluster.topology.timeouts.stretched(INTERVAL)
        silent = [(problem.host, problem.unit) for problem in problems if problem.unit]
        due = {daemon for daemon in silent if self._due.get(daemon, next_look) <= now}
        self._due = {daemon: next_look if daemon in due else self._due.get(daemon, next_look) for daemon in silent}
        found = await read_silences(self._cluster, due)
        hopeless = {daemon: one for daemon, one in found.items() if one.lasting and self._last.get(daemon) == one}
        self._last = {daemon: one for daemon, one in self._last.items() if daemon in silent and daemon not in due}
        self._last |= found
        return tuple(
            replace(with_cause(problem, hopeless), final=True) if (problem.host, problem.unit) in hopeless else problem
            for problem in problems
        )


async def with_causes(cluster: Cluster, problems: Sequence[Problem]) -> tuple[Problem, ...]:
    """Return the problems at which a wait has ended, each with the reason why its daemon is silent."""
    found = await read_silences(cluster, ((problem.host, problem.unit) for problem in problems if not problem.cause))
    return tuple(with_cause(problem, found) for problem in problems)
