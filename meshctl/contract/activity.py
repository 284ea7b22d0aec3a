"""What goes on in a layer, beside how it is: for the page of `status --html`, and for `metrics`.

Unlike a `Status` it decides nothing, so it is asked only where it is shown. Nothing is changed.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import ClassVar, TypeVar

from meshctl.contract.ability import Ability
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.topology import Node

T = TypeVar("T")

RECENT = timedelta(days=1)
"""Older events are not shown."""


@dataclass(frozen=True, slots=True)
class Traffic:
    """What a host sends through one of its NICs in the mesh."""

    host: str
    nic: str
    total: int
    """Bytes since the NIC is there."""
    rate: float
    """Bits a second, now."""
    speed: int | None
    """Bits a second that it can send; None where its driver doesn't say."""


@dataclass(frozen=True, slots=True)
class Instance:
    """An instance and its host."""

    host: str
    project: str
    name: str
    state: str
    """running, stopped, frozen, error; unknown on a host that is offline."""


@dataclass(frozen=True, slots=True)
class Event:
    """Something that happened on a host, or to the cluster (no host)."""

    at: datetime
    host: str
    text: str
    bad: bool = False


Fact = Traffic | Instance | Event


@dataclass(frozen=True, slots=True, kw_only=True)
class Activity(Ability):
    """What a layer has to show."""

    module: ClassVar[str] = "activity"

    subject: str
    """For a sentence that says what could not be read: "instances"."""
    look: Callable[[Cluster], Awaitable[Sequence[Fact]]]
    """Raises HostError where nobody answers."""


async def answers(cluster: Cluster, ask: Callable[[Node, Host], Awaitable[T]]) -> list[T]:
    """The answers of those hosts that give one. Where none does, raises why the first doesn't."""
    found = list((await cluster.each(lambda node, host: answer_or_error(ask(node, host)))).values())
    errors = [one for one in found if isinstance(one, HostError)]
    if len(errors) == len(found):
        raise errors[0]
    return [one for one in found if not isinstance(one, HostError)]
