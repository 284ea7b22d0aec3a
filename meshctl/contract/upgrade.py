"""Newer versions, layer by layer.

New files are on the disks of all hosts before the first daemon is started from them, so that one that crashes meanwhile
finds no older ones later.
"""

import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import ClassVar

from meshctl.contract.ability import Ability, OnHost
from meshctl.contract.cluster import Cluster
from meshctl.topology import Node, Topology


def _always(_topology: Topology) -> bool:
    return True


@dataclass(frozen=True, slots=True)
class Daemons:
    """Daemons of one kind, which restart together."""

    name: str
    """As an operator calls them."""
    units: tuple[str, ...]
    """Their units, as shell patterns."""
    packages: tuple[str, ...]
    """Whose code they run."""
    does: str
    """What their restart means, in a few words."""
    restart: OnHost | None = None
    """Restart a host's while its work continues. None: the host has to be drained first, as for a reboot."""
    together: bool = False
    """On all hosts at the same time, because old and new don't talk to each other."""
    patient: bool = False
    """No other kind waits for them: on a host that has to be drained anyway they restart then, and not twice."""

    there: Callable[[Topology], bool] = _always
    """Whether a cluster has them at all."""
    guests_of: Callable[[Node], bool] | None = None
    """For daemons in virtual machines: whether a host has such machines. Their packages are not the host's, so
    `restart` is always called, also after a release upgrade, and has to check by itself whether they are outdated."""

    def has(self, unit: str) -> bool:
        """Whether a unit is one of them."""
        return any(fnmatchcase(unit, pattern) for pattern in self.units)


def _supported(_old: str, _new: str) -> str:
    return ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Upgrade(Ability):
    """A layer's packages and daemons. Its `uses` are layers whose daemons run new code before this one's."""

    module: ClassVar[str] = "upgrade"

    packages: tuple[str, ...]
    """What apt is asked for; what these need comes along. The first one's version is the layer's."""
    daemons: tuple[Daemons, ...]
    """The layer's daemons, in the order in which they may run new code."""
    unsupported: Callable[[str, str], str] = _supported
    """Why upstream doesn't let an old and a new version work together, as they do while hosts differ; "" when it does.
    Both are upstream's own: "18.2.7"."""
    beside: Callable[[Node, bool, Cluster], Awaitable[None]] | None = None
    """A drained host is about to get another release: keep its new daemons from what old ones would not understand.
    True: it is the last one, so that nothing old runs any more."""
    finalize: Callable[[Cluster], Awaitable[None]] | None = None
    """Enable what upstream wants once every daemon of the layer runs the new version (`require-osd-release`)."""


def release(version: str) -> tuple[int, ...]:
    """The numbers of upstream's version.

    >>> release("18.2.7"), release("25.03.0")
    ((18, 2, 7), (25, 3, 0))
    """
    return tuple(int(number) for number in re.findall(r"\d+", version))
