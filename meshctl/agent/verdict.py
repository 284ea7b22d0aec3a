"""The file with which the route watch tells the local healing agent that a host has been silent for long enough."""

from .system import System

SILENCE = 30
"""The number of seconds without an Incus heartbeat or an agent report after which a host can be declared failed."""

_FILE = "/run/meshctl-ceph-failover/lost"
_VALID = 5


def publish(system: System, name: str) -> None:
    new = system.path(f"{_FILE}.new")
    new.write_text(f"{name} {system.monotonic()}")
    new.replace(system.path(_FILE))


def names(system: System, name: str) -> bool:
    """Return whether the route watch has just declared the host lost."""
    lost, _, since = latest(system).partition(" ")
    return lost == name and system.monotonic() - float(since) < system.stretched(_VALID)


def latest(system: System) -> str:
    """Return a text that changes whenever the route watch declares a host lost."""
    return system.read(_FILE)
