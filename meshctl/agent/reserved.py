"""The names of the things that a run of meshctl reserves while it changes them.

Healing and new alerts pause only for these. `meshctl/host/reservations.py` publishes them beside the lock.
"""

from collections.abc import Iterable

CLUSTER = "cluster"
"""The reservation of all hosts and instances. A run has it until it publishes another."""
CABLES = "cables"
"""The reservation of a test that loads or cuts cables, but leaves every host in service."""

_HOST, _INSTANCE = "host ", "instance "


def host(name: str) -> str:
    return f"{_HOST}{name}"


def instance(name: str) -> str:
    """Return the reservation of the instance NAME or PROJECT/NAME."""
    return f"{_INSTANCE}{name.removeprefix('default/')}"


def hosts(reservations: Iterable[str]) -> list[str]:
    """Return the names of the hosts that are reserved individually."""
    return sorted(one.removeprefix(_HOST) for one in reservations if one.startswith(_HOST))


def affect_daemons(reservations: Iterable[str]) -> bool:
    """Return whether the reservations cover more than instances."""
    return any(not one.startswith(_INSTANCE) for one in reservations)
