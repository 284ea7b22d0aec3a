"""The files through which the gateway watch takes a guest out of its load balancers before the guest is stopped.

Guests are named by their `volatile.uuid`. systemd deletes the directory when the gateway watch stops.
"""

from collections.abc import Collection, Iterator
from contextlib import contextmanager

from meshctl.agent.system import System

DIRECTORY = "/run/meshctl-gateway-watch"
WAIT = 30
"""The seconds for which a guest waits to be withdrawn. The other backend may still be starting."""
PROPAGATION = 1
"""The seconds that OVN gets to tell all hosts of the change."""
LONGEST = 900
"""The seconds after which the request of a program that was killed expires."""

_BACKENDS = f"{DIRECTORY}/backends"
_REQUEST = "leaving-"


def publish_backends(system: System, names: Collection[str]) -> None:
    """Record the backends that must wait before they are stopped, because they may still have to be withdrawn."""
    system.path(f"{_BACKENDS}.new").write_text("".join(f"{name}\n" for name in sorted(names)))
    system.path(f"{_BACKENDS}.new").replace(system.path(_BACKENDS))


def guests(system: System) -> frozenset[str]:
    """Return the guests that are about to be stopped."""
    requests = (file.name for file in system.path(DIRECTORY).glob(f"{_REQUEST}*"))
    valid = (name for name in requests if system.monotonic() < float(system.read(f"{DIRECTORY}/{name}") or 0))
    return frozenset(name.removeprefix(_REQUEST) for name in valid)


@contextmanager
def withdrawn(system: System, guest: str) -> Iterator[None]:
    """Keep new connections away from a guest during the block, if another backend can take them."""
    if not _is_backend(system, guest):
        yield
        return
    request = system.path(f"{DIRECTORY}/{_REQUEST}{guest}")
    request.write_text(str(system.monotonic() + system.stretched(LONGEST)))
    try:
        deadline = system.monotonic() + system.stretched(WAIT)
        while _is_backend(system, guest) and system.monotonic() < deadline:
            system.sleep(0.2)
        system.sleep(system.stretched(PROPAGATION))
        yield
    finally:
        request.unlink(missing_ok=True)


def _is_backend(system: System, guest: str) -> bool:
    return guest in system.read(_BACKENDS).split()
