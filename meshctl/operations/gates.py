"""Run the health checks of several roles together, for example after each host of a rolling reboot."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, problem_of
from meshctl.engine.events import Patience, Step
from meshctl.engine.silent_daemons import SilentDaemons
from meshctl.engine.steps import gate
from meshctl.errors import ConnectionLost, HostError, MeshctlError, single
from meshctl.host.views import RememberingHost
from meshctl.host.wait import listed, until
from meshctl.services.apt.versions import with_versions
from meshctl.topology import Node

SETTLE = 300.0
"""The number of seconds to wait for all health checks to pass after every host is back in service."""


class Gates:
    """The health checks of several roles.

    To reduce the load on slow hosts, a check that has passed is not repeated until the other checks pass too.
    """

    def __init__(self, roles: Sequence[Role]) -> None:
        self._roles = [role for role in roles if not role.workload]
        self._left = self._roles

    async def look(self, cluster: Cluster) -> list[Problem]:
        """Run the health checks and return their problems.

        The checks that failed last time run first. If they now pass, all checks run again, so an empty result means
        that all checks passed in the same round.
        """
        asked = self._left
        hosts = {name: RememberingHost(host) for name, host in cluster.hosts.items()}
        view = replace(cluster, hosts=hosts)
        try:
            found = await asyncio.gather(*(_problems(role, view) for role in asked))
        finally:
            await asyncio.gather(*(host.close() for host in hosts.values()))
        self._left = [role for role, problems in zip(asked, found, strict=True) if problems] or self._roles
        if not any(found) and len(asked) < len(self._roles):
            return await self.look(cluster)
        return [problem for problems in found for problem in problems]


def health_gate(roles: Sequence[Role], node: Node | None = None, *, name: str = "healthy", poll: float = 0.5) -> Step:
    """Return the step that waits for all health checks to pass after a host is back in service.

    The step has an ID such as `healthy@node1`. Its timeout is long enough for restarted daemons to become ready.
    """
    patience = Patience(lambda: roles[0].topology.timeouts.stretched(SETTLE), poll=poll)
    return gate(name, Gates(roles).look, patience, node)


async def wait_for_gate(role: Role, cluster: Cluster) -> None:
    """Wait until a role's health check passes. Raises HostError at once for a problem that waiting cannot resolve."""
    gates, daemons = Gates([role]), SilentDaemons(cluster)

    async def failures() -> str:
        problems = await daemons.mark_hopeless(await gates.look(cluster))
        if final := next((problem for problem in problems if problem.final), None):
            what = f"{final.what}: {final.seen}" if final.cause else final.what
            raise HostError(final.host, what, advice=final.advice)
        return listed(map(_sentence, problems), "; ")

    await until(
        f"the health check of {role.name} to pass",
        failures,
        timeout=cluster.topology.timeouts.stretched(SETTLE),
        every=role.poll,
    )


async def _problems(role: Role, cluster: Cluster) -> list[Problem]:
    try:
        return await role.verify(cluster)
    except MeshctlError as error:
        errors = single(await with_versions(error, cluster.hosts))
        # The run connects again only when this step has ended.
        return [replace(problem_of(one, ""), final=isinstance(one, ConnectionLost)) for one in errors]


def _sentence(problem: Problem) -> str:
    return f"{problem.host}: {problem.what}" if problem.host else problem.what
