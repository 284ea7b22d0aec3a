"""A disk that has failed or will, and the one that takes its place.

`disk` is as the topology names it; what is at its path now may be the old one, the new one, or none.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import ClassVar

from meshctl.contract.ability import Ability
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.topology import Disk, Node


@dataclass(frozen=True, slots=True)
class Place:
    """What a layer has at a disk's place, in an operator's words."""

    daemons: tuple[str, ...]
    """What runs or ran on it, whose names the new disk gets: "osd.1"."""
    old: str
    """The disk that has to be removed: model, serial number and slot, as far as they are known."""
    state: tuple[str, ...]
    """How it is, and what is at the path now."""
    ready: bool
    """Whether the new disk is there; else the old one can only be taken out of service."""
    works: bool = False
    """Whether nothing shows that the disk has to be replaced. It may be the new one, from an interrupted run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Replacement(Ability):
    """How a layer does without one of its disks."""

    module: ClassVar[str] = "replacement"

    place: Callable[[Node, Disk, Host, Cluster], Awaitable[Place]]
    """What would be replaced; only looks. RefusedError when nothing has to be, or the new disk has to come first."""
    retire: Callable[[Node, Disk, Host, Cluster], Awaitable[None]]
    """Take the old disk out of service, once its data is elsewhere or served without it. RefusedError when it isn't."""
    leaving: Callable[[Node, Disk, Host, Cluster], Awaitable[Place]] | None = None
    """Say what `remove` would remove, and change nothing. Raises RefusedError when the layer needs the disk."""
    remove: Callable[[Node, Disk, Host, Cluster], Awaitable[None]] | None = None
    """Move the disk's data to the other disks, and remove it from the layer for good."""
