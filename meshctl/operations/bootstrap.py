"""The `bootstrap` command, which builds the cluster, and the `verify` command, which only checks its health."""

import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from meshctl.condition.safeguards import safeguard_notes
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.contract.role import Problem, Role
from meshctl.contract.trust import Entrance
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Event, Report
from meshctl.engine.executor import Executor
from meshctl.engine.foresight import foresee, list_creations, refusal_report
from meshctl.engine.limits import EVERYTHING, Limits
from meshctl.engine.plan import Plan, bootstrap_plan, verify_plan, workload_plan
from meshctl.engine.preview import Preview, Previewer
from meshctl.engine.settled import Settled, find_settled
from meshctl.host.clusterlock import current_holder
from meshctl.host.views import remembering
from meshctl.operations import own_topologies
from meshctl.operations.clients import trust_ability
from meshctl.operations.edit_history import EditHistory, read_history_and_unused_roles
from meshctl.operations.fixed_values import refuse_changes
from meshctl.operations.operation import Operation, Session
from meshctl.services.apt.distributions import RECOMMENDATION
from meshctl.topology.standalone import standalone

INSPECTION_LIFETIME = 60.0
"""The seconds for which a run relies on its inspection of the hosts. After a longer wait, it repeats all steps."""


@dataclass
class Bootstrap(Operation):
    """The operation that configures the whole cluster, or only the roles and hosts that `limits` selects."""

    limits: Limits = EVERYTHING
    agree: Callable[[Preview], Awaitable[None]] | None = None
    """A callback that shows the planned changes and asks for confirmation. It raises an error if the answer is no."""
    adopt_incus: bool = False
    """Whether a standalone Incus on the first host may become the first member."""
    ask_to_adopt: Callable[[Problem], Awaitable[bool]] | None = None
    """A callback that asks for that permission. Like `agree`, it is used only in interactive runs."""
    warn: Callable[[str], None] | None = None
    """A callback that tells of an untested system before the first change, in runs that show no preview."""
    entrance: Entrance | None = field(default=None, init=False)
    """The endpoints for Incus clients, set after a complete and successful run."""
    _edits: EditHistory = field(default_factory=EditHistory, init=False)
    _unused: frozenset[str] = field(default=frozenset(), init=False)
    _settled: Settled = field(default_factory=Settled, init=False)
    _inspected_at: float = field(default=0.0, init=False)

    async def look(self, cluster: Cluster, emit: Callable[[Event], None]) -> Report | None:
        """Preview the run, and return a final report if there is nothing to do or the run is refused.

        A run is refused if it would destroy something that meshctl did not create. Each role then raises the errors
        that it can foresee. Only after that is the operator asked to confirm, unless `--yes` was given. The preview
        needs no lock, sends each query to a host only once, and omits the roles that are settled.
        """
        if cluster.lacks_hosts:
            self._edits = await EditHistory.read(cluster)
        else:
            self._edits, unused = await read_history_and_unused_roles(cluster)
            self._unused = unused - self.limits.roles
        if self._edits.stored and self._edits.stored == self._edits.text:
            own_topologies.record_applied(cluster.state, self._edits.text)
        if not (self.agree or cluster.lacks_hosts):
            self._edits.refuse_if_outdated(cluster)
        cluster = self._with_choices(cluster)
        async with remembering(cluster.hosts) as hosts:
            seen = replace(cluster, hosts=hosts)
            found = await self._inspect(seen, emit)
            if found.is_whole_plan and not self._edits.others:
                report = found.report(cluster.topology.cluster, emit)
                await self._find_entrance(seen, report)
                return report
            await refuse_changes(seen)
            plan, preview = await self._preview(seen)
            if refusal := refusal_report(self._plan(cluster), preview, cluster.topology.cluster, emit):
                return refusal
        await foresee(plan, cluster)
        if self.agree:
            creations = await list_creations(plan, cluster)
            await self.agree(replace(preview, notes=(*preview.notes, *self._edits.notes), creations=creations))
        elif self.warn:
            for note in (one for one in preview.notes if one.endswith(RECOMMENDATION)):
                self.warn(note)
        return None

    async def run(self, session: Session) -> Report:
        """Configure the roles in dependency order, and wait for each role to pass its health check."""
        plan = self._plan(session.cluster, session.roles)
        if not session.cluster.lacks_hosts:  # The other roles have neither checked nor applied their edits.
            await self._edits.refuse_if_overtaken(session.cluster)
            await self._edits.begin(session.cluster.leader)
        settled = self._settled.notes if self._is_inspection_current(session) else None
        report = await Executor(plan, self._with_choices(session.cluster), session.emit, settled=settled).run()
        if self._is_whole(report):
            await self._edits.complete(session.cluster.leader)
            own_topologies.record_applied(
                session.cluster.state, self._edits.text or standalone(session.cluster.topology.source)
            )
        await self._find_entrance(session.cluster, report)
        return replace(report, notes=(*report.notes, *self._edits.notes, *safeguard_notes(session.cluster.topology)))

    def can_ask_again(self) -> bool:
        """Return whether the run is interactive."""
        return self.agree is not None

    def as_json(self) -> dict[str, Any]:
        """Return the JSON report's `access` key, which contains the endpoints that Incus clients connect to."""
        return {"access": self.entrance.as_json()} if self.entrance else {}

    def _with_choices(self, cluster: Cluster) -> Cluster:
        return replace(self._edits.given_to(cluster), adopt_incus=self.adopt_incus)

    async def _inspect(self, cluster: Cluster, emit: Callable[[Event], None]) -> Settled:
        """Find the settled roles. They are not skipped if another run may be changing the hosts meanwhile."""
        self._inspected_at = time.monotonic()
        is_unlocked = await answer_or_error(current_holder(cluster.hosts)) is None
        found = await find_settled(self._plan(cluster), cluster, emit)
        self._settled = found if is_unlocked else Settled()
        return found

    def _is_inspection_current(self, session: Session) -> bool:
        """Return whether the run may skip the settled roles. A lost connection may mean that a host has rebooted."""
        return not session.resumed and time.monotonic() - self._inspected_at < INSPECTION_LIFETIME

    async def _preview(self, cluster: Cluster) -> tuple[Plan, Preview]:
        """Return the plan of the unsettled roles and its preview.

        If the only refusal is a standalone Incus, offer to adopt it and preview the run again.
        """
        plan = self._plan(cluster).without(self._settled.roles)
        preview = await Previewer(plan, cluster).run()
        refusals = [problem for _, problem in preview.problems if problem.refused]
        adoptable = refusals and all(problem.adoptable for problem in refusals)
        if adoptable and self.agree and self.ask_to_adopt and await self.ask_to_adopt(refusals[0]):
            self.adopt_incus = True
            return await self._preview(replace(cluster, adopt_incus=True))
        return plan, replace(preview, notes=tuple(dict.fromkeys((*self._settled.all_notes, *preview.notes))))

    def _is_whole(self, report: Report) -> bool:
        return report.ok and not report.interrupted and not self.limits.narrow

    async def _find_entrance(self, cluster: Cluster, report: Report) -> None:
        if self._is_whole(report):
            self.entrance = await trust_ability(cluster.topology).entrance(cluster)

    def _plan(self, cluster: Cluster, roles: Sequence[Role] = ()) -> Plan:
        """Return a new plan. By default it uses new role objects, because existing ones hold cached query results."""
        roles = roles or roles_of(cluster.topology)
        if cluster.lacks_hosts:
            return workload_plan([role for role in roles if role.name in self.limits.roles], cluster.first_node)
        return bootstrap_plan(cluster.topology, roles, self.limits).without(self._unused)


@dataclass
class Verify(Operation):
    """The operation that runs all health checks of the cluster without changing anything."""

    patience: float
    """The timeout for each health check, in seconds."""

    changes = False
    recorded = False
    resumable = False  # It reports the present state within its timeout.

    async def run(self, session: Session) -> Report:
        """Run all health checks concurrently."""
        return await Executor(verify_plan(session.roles), session.cluster, session.emit, patience=self.patience).run()
