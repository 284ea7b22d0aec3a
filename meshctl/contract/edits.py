"""How a layer refuses edits of the topology that it cannot apply to a running cluster."""

from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from typing import ClassVar

from meshctl.contract.ability import Ability
from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError


@dataclass(frozen=True, slots=True, kw_only=True)
class Edits(Ability):
    """`plan` and `bootstrap` ask every layer after an edit, also those that `--only` leaves out."""

    module: ClassVar[str] = "edits"

    refusals: Callable[[Cluster], AsyncIterator[RefusedError]]
    """Yields a refusal for each value that differs both from one in `cluster.earlier` and from what the hosts have.

    An earlier topology may never have had its effect, so going back to what the hosts have must always be allowed.
    """
