"""Say what maintenance will do with each instance, before the hosts are locked and before the first move."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Maintenance, Move
from meshctl.engine.abilities import layers
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Event, Report
from meshctl.errors import HostError
from meshctl.operations.operation import Operation, Session
from meshctl.topology import Node


async def forecast(cluster: Cluster, drained: Sequence[Node], restored: Sequence[Node]) -> list[Move]:
    """Ask the layers. When one cannot answer, that is noted: the run's own checks decide whether it may go on."""
    moves: list[Move] = []
    for layer in layers(roles_of(cluster.topology), Maintenance):
        try:
            moves += await layer.offers.forecast(cluster, drained, restored) if layer.offers.forecast else []
        except HostError as error:
            cluster.note(f"it is not known what will happen to the instances: {error}")
    return moves


@dataclass
class Announced(Operation):
    """An operation that moves instances, with the table of its moves."""

    operation: Operation
    foresee: Callable[[Cluster], Awaitable[list[Move]]]
    announce: Callable[[Sequence[Move]], Awaitable[None]]
    """Shows the table, and asks. Raises when the operation must not begin."""
    moves: Sequence[Move] = field(default=(), init=False)

    def __post_init__(self) -> None:
        self.recorded = self.operation.recorded

    async def look(self, cluster: Cluster, emit: Callable[[Event], None]) -> Report | None:
        """Show the table, and ask."""
        self.moves = await self.foresee(cluster)
        await self.announce(self.moves)
        return await self.operation.look(cluster, emit)

    async def run(self, session: Session) -> Report:
        """Run the operation. Each host is planned again when its turn comes."""
        return await self.operation.run(session)

    def as_json(self) -> dict[str, Any]:
        """Return the operation's own keys, and the table."""
        return {**self.operation.as_json(), "instances": [asdict(move) for move in self.moves]}
