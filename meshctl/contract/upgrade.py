"""The optional interface through which a role upgrades its packages and restarts its daemons.

The new packages are installed on all hosts before the first daemon is restarted. If a daemon crashes during the rolling
restart, it therefore comes back with the new version, not the old version.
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
    """A group of daemons of the same kind that are restarted together during an upgrade."""

    name: str
    """The display name of the daemons."""
    units: tuple[str, ...]
    """Shell patterns that match the daemons' systemd units."""
    packages: tuple[str, ...]
    """The packages that contain the daemons' code."""
    does: str
    """A short description of the effect of restarting the daemons."""
    restart: OnHost | None = None
    """Restart the daemons on a host that stays in service. If None, the host must be drained as for a reboot."""
    together: bool = False
    """Whether the daemons must restart on all hosts at once, because old and new versions are incompatible."""
    patient: bool = False
    """Whether the restart can be postponed in a cluster where no other daemons need these to be upgraded first.

    If the host must be drained later in the upgrade, these daemons then restart only once, during that drain.
    """

    there: Callable[[Topology], bool] = _always
    """Return whether a cluster with the given topology runs these daemons."""
    guests_of: Callable[[Node], bool] | None = None
    """Return whether a node hosts virtual machines that run these daemons.

    Daemons in virtual machines do not use the host's packages, so upgrading the host does not update them. meshctl
    therefore always calls `restart`, even after a release upgrade. `restart` must check whether the daemons are
    outdated.
    """

    def has(self, unit: str) -> bool:
        """Return whether a systemd unit belongs to this group of daemons."""
        return any(fnmatchcase(unit, pattern) for pattern in self.units)


def _supported(_old: str, _new: str) -> str:
    return ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Upgrade(Ability):
    """The packages and daemons that `meshctl upgrade` handles for a role.

    The inherited field `uses` lists the roles whose daemons must be upgraded first.
    """

    module: ClassVar[str] = "upgrade"

    packages: tuple[str, ...]
    """The packages that apt upgrades, along with their dependencies.

    The version of the first package counts as the version of the whole service.
    """
    daemons: tuple[Daemons, ...]
    """The role's daemons, in the order in which they must be upgraded."""
    unsupported: Callable[[str, str], str] = _supported
    """Explain why upstream does not support mixing an old and a new version, or return "" if it does.

    Both versions run side by side during a rolling upgrade. The arguments are upstream versions such as "18.2.7".
    """
    untested: Callable[[str], str] = lambda _version: ""
    """Explain why meshctl may not work with a new upstream version, or return "". The operator can override this."""
    beside: Callable[[Node, bool, Cluster], Awaitable[None]] | None = None
    """Prepare a drained host for a release upgrade, so that its new daemons work with the old ones on other hosts.

    The boolean argument is True if this is the last host to be upgraded, so that no old daemons will remain.
    """
    finalize: Callable[[Cluster], Awaitable[None]] | None = None
    """Apply upstream's post-upgrade settings, such as `require-osd-release`, once all daemons run the new version."""


def release(version: str) -> tuple[int, ...]:
    """Return the numeric components of an upstream version.

    >>> release("18.2.7"), release("25.03.0")
    ((18, 2, 7), (25, 3, 0))
    """
    return tuple(int(number) for number in re.findall(r"\d+", version))
