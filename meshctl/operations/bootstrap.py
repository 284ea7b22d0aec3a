"""`bootstrap` and `verify`: every layer converged and proved, or only proved."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.trust import Entrance
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Event, Report
from meshctl.engine.executor import Executor
from meshctl.engine.foresight import refusal
from meshctl.engine.limits import EVERYTHING, Limits
from meshctl.engine.plan import Plan, bootstrap_plan, verify_plan
from meshctl.engine.preview import Preview, Previewer
from meshctl.engine.settled import settled
from meshctl.host.views import remembering
from meshctl.operations.clients import doorkeeper
from meshctl.operations.edit_history import EditHistory
from meshctl.operations.fixed_values import refuse_changes
from meshctl.operations.operation import Operation, Session


@dataclass
class Bootstrap(Operation):
    """All layers, or as much as the limits leave."""

    limits: Limits = EVERYTHING
    agree: Callable[[Preview], Awaitable[None]] | None = None
    """Shows what would be changed, and asks. Raises when the answer is no."""
    entrance: Entrance | None = field(default=None, init=False)
    """Where clients are answered, once all of it has ended well."""
    _edits: EditHistory = field(default_factory=EditHistory, init=False)

    async def look(self, cluster: Cluster, emit: Callable[[Event], None]) -> Report | None:
        """A report if everything is in place already, or if it would destroy something that meshctl didn't make.

        Else the operator is asked, unless `--yes` was given. Looking needs no lock and asks no host anything twice.
        """
        self._edits = await EditHistory.read(cluster)
        cluster = self._edits.given_to(cluster)
        async with remembering(cluster.hosts) as hosts:
            seen = replace(cluster, hosts=hosts)
            if not self._edits.others and (report := await settled(self._plan(cluster), seen, emit)):
                await self._find_entrance(seen, report)
                return report
            await refuse_changes(seen)
            plan = self._plan(cluster)
            preview = await Previewer(plan, seen).run()
            if report := refusal(plan, preview, cluster.topology.cluster, emit):
                return report
            if self.agree:
                await self.agree(replace(preview, notes=(*preview.notes, *self._edits.notes)))
        chosen = {step.role for step in plan.order()}
        await asyncio.gather(*(role.foresee(cluster) for role in roles_of(cluster.topology) if role.name in chosen))
        return None

    async def run(self, session: Session) -> Report:
        """One layer after the other, each with its gate."""
        plan = bootstrap_plan(session.cluster.topology, session.roles, self.limits)
        await self._edits.begin(session.cluster.leader)
        report = await Executor(plan, self._edits.given_to(session.cluster), session.emit).run()
        if self._is_whole(report):
            await self._edits.complete(session.cluster.leader)
        await self._find_entrance(session.cluster, report)
        return replace(report, notes=(*report.notes, *self._edits.notes))

    def as_json(self) -> dict[str, Any]:
        """Where clients are answered."""
        return {"access": self.entrance.as_json()} if self.entrance else {}

    def _is_whole(self, report: Report) -> bool:
        return report.ok and not report.interrupted and not self.limits.narrow

    async def _find_entrance(self, cluster: Cluster, report: Report) -> None:
        if self._is_whole(report):
            self.entrance = await doorkeeper(cluster.topology).entrance(cluster)

    def _plan(self, cluster: Cluster) -> Plan:
        """Another one for each look: roles keep what they have found."""
        return bootstrap_plan(cluster.topology, roles_of(cluster.topology), self.limits)


@dataclass
class Verify(Operation):
    """Every layer's gate."""

    patience: float
    """Seconds for each."""

    changes = False
    recorded = False

    async def run(self, session: Session) -> Report:
        """All at the same time."""
        return await Executor(verify_plan(session.roles), session.cluster, session.emit, patience=self.patience).run()
