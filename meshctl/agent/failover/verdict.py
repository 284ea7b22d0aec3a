"""The file with which the route watch tells the local healing agent that a host has been silent for long enough."""

import math

from meshctl.agent.system import System

_FILE = "/run/meshctl-ceph-failover/lost"
_VALID = 5
_EVERY = 0.25


def publish(system: System, name: str) -> None:
    new = system.path(f"{_FILE}.new")
    new.write_text(f"{name} {system.monotonic()}")
    new.replace(system.path(_FILE))


def names(system: System, name: str) -> bool:
    """Return whether the route watch has just declared the host lost."""
    lost, _, since = _read(system).partition(" ")
    return lost == name and system.monotonic() - float(since) < system.stretched(_VALID)


def sleep_until_next(system: System, seconds: float) -> None:
    """Sleep, but only until the route watch declares a host lost."""
    before = _read(system)
    for _ in range(math.ceil(seconds / _EVERY)):
        system.sleep(_EVERY)
        if _read(system) != before:
            return


def _read(system: System) -> str:
    try:
        return system.path(_FILE).read_text()
    except FileNotFoundError:
        return ""
