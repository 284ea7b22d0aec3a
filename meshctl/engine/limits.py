"""How much of a bootstrap is wanted. Apart from the plan, whose networkx is imported while hosts take the logins."""

import difflib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from meshctl.errors import UsageError
from meshctl.topology import Topology


@dataclass(frozen=True, slots=True)
class Limits:
    """What a bootstrap may change: these roles, on these nodes. None named: all."""

    roles: frozenset[str] = frozenset()
    nodes: frozenset[str] = frozenset()

    def check(self, topology: Topology, roles: Iterable[str]) -> None:
        """Raise UsageError for a name that nothing has."""
        _known("--only", "role", self.roles, list(roles))
        _known("--node", "node", self.nodes, [node.name for node in topology.nodes])

    @property
    def narrow(self) -> bool:
        """Whether anything is left out."""
        return bool(self.roles or self.nodes)

    def has_node(self, name: str) -> bool:
        """Whether a node may be changed."""
        return not self.nodes or name in self.nodes


EVERYTHING = Limits()


def _known(option: str, thing: str, given: Iterable[str], names: Sequence[str]) -> None:
    if unknown := sorted(set(given) - set(names)):
        alike = difflib.get_close_matches(unknown[0], names, n=1)
        guess = f"Did you mean {alike[0]}? " if alike else ""
        message = f"{option} {unknown[0]}: there is no {thing} of that name"
        raise UsageError(message, advice=f"{guess}Known: {', '.join(names)}.")
