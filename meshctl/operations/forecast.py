"""Show what maintenance will do with each instance, before any host is locked or any instance is migrated."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Maintenance, Move
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Event, Report
from meshctl.errors import HostError
from meshctl.host.clusterlock import require_unlocked
from meshctl.operations.operation import Operation, Session
from meshctl.topology import Node


async def forecast(cluster: Cluster, drained: Sequence[Node], restored: Sequence[Node]) -> list[Move]:
    """Return the instance migrations that draining and restoring the given nodes would cause.

    If a query fails, the operator gets a note instead of an error. The operation's own safety checks decide later
    whether the maintenance may continue.
    """
    moves: list[Move] = []
    for provider in providers(roles_of(cluster.topology), Maintenance):
        try:
            moves += await provider.offers.forecast(cluster, drained, restored) if provider.offers.forecast else []
        except HostError as error:
            cluster.note(f"cannot predict what will happen to the instances: {error}")
    return moves


@dataclass
class Announced(Operation):
    """A wrapper that shows the planned migrations and asks for confirmation before it runs an operation."""

    operation: Operation
    foresee: Callable[[Cluster], Awaitable[list[Move]]]
    announce: Callable[[Sequence[Move]], Awaitable[None]]
    """A callback that shows the migrations and asks for confirmation. It raises an error to cancel the run."""
    moves: Sequence[Move] = field(default=(), init=False)

    def __post_init__(self) -> None:
        self.recorded = self.operation.recorded

    @property
    def reserves(self) -> tuple[str, ...]:
        return self.operation.reserves

    async def look(self, cluster: Cluster, emit: Callable[[Event], None]) -> Report | None:
        """Show the planned instance migrations and ask for confirmation, unless another run holds the lock."""
        await require_unlocked(cluster.hosts)
        self.moves = await self.foresee(cluster)
        await self.announce(self.moves)
        return await self.operation.look(cluster, emit)

    async def run(self, session: Session) -> Report:
        """Run the wrapped operation, which plans the migrations again just before it drains each host."""
        return await self.operation.run(session)

    def as_json(self) -> dict[str, Any]:
        """Return the JSON keys of the wrapped operation, plus the planned instance migrations."""
        return {**self.operation.as_json(), "instances": [asdict(move) for move in self.moves]}
