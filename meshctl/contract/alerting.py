"""The layer that sends messages."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import ClassVar

from meshctl.contract.ability import Ability
from meshctl.contract.cluster import Cluster


@dataclass(frozen=True, slots=True)
class Delivery:
    """A test message from one host by one channel."""

    host: str
    channel: str
    failure: str
    """Empty when the server took it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Alerting(Ability):
    """What `meshctl alerts` needs."""

    module: ClassVar[str] = "alerting"

    test: Callable[[Cluster], Awaitable[list[Delivery]]]
    """Send a message the way that real ones take."""
