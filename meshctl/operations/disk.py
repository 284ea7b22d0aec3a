"""The `disk replace` command, which replaces a failed or failing disk."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.replacement import Place, Replacement
from meshctl.contract.role import Role
from meshctl.engine.abilities import Provider, providers
from meshctl.engine.events import Report, Step
from meshctl.engine.steps import role_step
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.operations.membership import check_new_host, rebuild_steps
from meshctl.operations.operation import Operation, Part, Parts, Session
from meshctl.topology import Disk, Node


@dataclass
class ReplaceDisk(Operation):
    """The operation that takes a disk out of service and, if a new disk is installed, sets up the new disk."""

    node: Node
    disk: Disk
    place: Place
    """The state of the disk when the operator confirmed the replacement."""
    working: bool = False
    """Whether to replace the disk even if it shows no fault."""
    _retired: bool = field(default=False, init=False)
    """Whether this run has taken the old disk out of service. The disk in its place is then the new one."""

    @property
    def stays(self) -> bool:
        """Whether the disk stays in service, because it works and `--working` was not given.

        A working disk may already be the replacement, set up by an earlier run that was interrupted.
        """
        return self.place.works and not self.working

    async def run(self, session: Session) -> Report:
        """Replace the disk, after checking that its state has not changed since the operator confirmed."""
        cluster, roles = session.cluster, session.roles
        if self._retired:
            return await self._rebuild(session, [])
        now = await disk_state(roles, self.node, self.disk, cluster)
        if (now.daemons, now.old, now.works) != (self.place.daemons, self.place.old, self.place.works):
            raise RefusedError(
                self.node.name,
                f"{self.disk.path} has changed since the confirmation prompt",
                advice="Run the same command again.",
            )
        parts = [] if self.stays else [retire_steps(roles, self.node, self.disk)]
        if self.stays or now.ready:
            return await self._rebuild(session, parts)
        report = await Parts(session, parts).run()
        advice = (
            f"remove {now.old} from {self.node.name}, put the new disk in its place, and run the same command again"
        )
        return replace(report, notes=(*report.notes, *([advice] if report.ok else [])))

    async def _rebuild(self, session: Session, retiring: Sequence[Part]) -> Report:
        """Run the steps that retire the old disk, if there are any, and then set up the new disk."""
        await check_new_host(session.roles, self.node, session.cluster)
        rebuilding = rebuild_steps(session.cluster.topology, session.roles, self.node)
        parts = Parts(session, [*retiring, rebuilding])
        if await parts.each(retiring):
            self._retired = True
            await parts.one(rebuilding)
        return parts.end()

    def as_json(self) -> dict[str, Any]:
        """Return the disk, its node and OSDs, and whether a new disk is installed, for the JSON report."""
        return {
            "node": self.node.name,
            "disk": self.disk.path,
            "daemons": list(self.place.daemons),
            "old": self.place.old,
            "state": list(self.place.state),
            "new_disk": self.place.ready,
        }


def retire_steps(roles: Sequence[Role], node: Node, disk: Disk) -> list[Step]:
    """Return the steps that take the old disk out of service in every role that uses it."""
    return [
        role_step(one.name, "retire from", node, _retire_action(disk, one)) for one in providers(roles, Replacement)
    ]


async def disk_state(roles: Sequence[Role], node: Node, disk: Disk, cluster: Cluster) -> Place:
    """Query and return the current state of a disk and its OSDs."""
    (provider,) = providers(roles, Replacement)
    return await provider.offers.place(node, disk, cluster.host(node), cluster)


def _retire_action(disk: Disk, provider: Provider[Replacement]) -> OnHost:
    async def retire(node: Node, host: Host, cluster: Cluster) -> None:
        await provider.offers.retire(node, disk, host, cluster)

    return retire
