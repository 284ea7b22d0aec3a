"""Stop, move and start an instance through the local Incus daemon. All failures raise OSError."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from meshctl.agent import database
from meshctl.agent.system import System

from . import marks, mobility
from .inventory import Instance, Inventory, inventory

SHUTDOWN = {False: 120, True: 300}
"""The default shutdown timeouts in seconds for containers (False) and virtual machines (True).

An instance can override the timeout with `boot.host_shutdown_timeout`.
"""
START = 300
"""The timeout for starting or force-stopping an instance, in seconds."""
STALLED = 600
"""The number of seconds without progress after which the migration of a stopped instance is cancelled."""
LIVE = 4 * 3600
"""The timeout for a live migration, in seconds.

The timeout is long because Incus 6.0 reports no progress for live migrations. `meshctl-instances.service` on the host
detects a stalled migration much earlier.
"""

STATEFUL_STOP = "stateful-stop"
"""The value of `cluster.evacuate` and `boot.host_shutdown_action` that saves the memory instead of shutting down."""

MIGRATING = "Migrating instance"
"""The description that Incus gives to a migration operation on the source member."""
_OPERATIONS = "/1.0/operations?recursion=1&all-projects=true"
_WAIT = 20
_SECURE_BOOT = "security.secureboot"

_RBD_DEVICES = "/sys/devices/rbd/"
"""Incus 6.0 fails to read this directory if another volume is unmapped at that moment (fixed by 49cae0a756)."""
_ASK_AGAIN = 30
"""The number of seconds after which the request to shut down is repeated."""


def read_inventory(system: System) -> Inventory:
    """Read all members and instances."""
    return inventory(system.sql(*database.INVENTORY))


def operations(system: System) -> list[dict[str, Any]]:
    """Return the operations on all members that are running or finished within the last few seconds."""
    return [one for listed in (system.incus("GET", _OPERATIONS, seconds=_WAIT) or {}).values() for one in listed]


def concerning(one: Instance, listed: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Yield the operations that affect the given instance."""
    address = one.path().removesuffix("?project=default")
    return (operation for operation in listed if address in (operation["resources"] or {}).get("instances", ()))


def brief(error: str) -> str:
    """Return an Incus error message on one line, without any QEMU or LXC command line that the message quotes."""
    return " ".join(re.sub(r"Failed to run: \S*(?:incusd )?fork\w+ .*?: ", "", error.removeprefix("Incus: ")).split())


def shutdown_seconds(one: Instance) -> int:
    """Return how long the guest may take to shut down."""
    return one.number("boot.host_shutdown_timeout", SHUTDOWN[one.is_vm])


def is_stopped(system: System, one: Instance) -> bool:
    """Query Incus and return whether the instance is stopped."""
    return bool(system.incus("GET", one.path(), seconds=START)["status"] == "Stopped")


@dataclass(frozen=True)
class Stop:
    """The way in which an instance stopped."""

    killed: bool = False
    """Whether the instance was force-stopped because it did not shut down in time."""
    state_error: str = ""
    """The error of Incus, if the instance's state could not be saved and the guest was asked to shut down instead."""


def stop(system: System, one: Instance, mode: str = "", *, host_powers_off: bool = False) -> Stop:
    """Stop a running instance and mark it to be started again. `mode` defaults to the instance's `cluster.evacuate`.

    A guest that does not shut down in time is killed. With the mode `stateful-stop` it keeps running, and OSError is
    raised, unless its host is about to lose power anyway.
    """
    if is_stopped(system, one):
        return Stop()
    system.sql(database.set_key(one.id, marks.START, marks.PENDING))
    mode = mode or mobility.mode(one)
    state_error = ""
    if mode == STATEFUL_STOP:
        state_error = _request_stop(system, one, shutdown_seconds(one), stateful=True)
        if not state_error:
            return Stop()
    for seconds in _attempts(one, repeated=mode != "force-stop"):
        if not _request_stop(system, one, seconds, force=mode == "force-stop"):
            return Stop(state_error=state_error)
    if state_error and not host_powers_off:
        waited = shutdown_seconds(one)
        raise OSError(f"its state cannot be saved ({state_error}), and it did not shut down within {waited} s")
    system.incus("PUT", one.path("/state"), {"action": "stop", "force": True}, START)
    return Stop(killed=True, state_error=state_error)


def _request_stop(system: System, one: Instance, seconds: int, *, force: bool = False, stateful: bool = False) -> str:
    """Ask Incus once to stop an instance. Return its error if the instance still runs, and otherwise ""."""
    request = {"action": "stop", "force": force, "stateful": stateful, "timeout": seconds}
    try:
        system.incus("PUT", one.path("/state"), request, seconds + (LIVE if stateful else START))
    except OSError as error:
        if not is_stopped(system, one):
            return brief(str(error)) or "Incus gave no reason"
    return ""


def _attempts(one: Instance, *, repeated: bool) -> list[int]:
    """Divide the shutdown timeout among several requests, because a guest that is still booting misses the first."""
    total = shutdown_seconds(one)
    count = max(1, total // _ASK_AGAIN) if repeated else 1
    return [total // count + total % count, *[total // count] * (count - 1)]


def start(system: System, one: Instance) -> None:
    """Start an instance if it is stopped, and remove the key that records that meshctl must still start it."""
    seen = system.incus("GET", one.path(), seconds=START)
    if seen["status"] == "Stopped":
        request = {"action": "start", "stateful": bool(seen.get("stateful"))}
        try:
            system.incus("PUT", one.path("/state"), request, START)
        except OSError as error:
            if _RBD_DEVICES not in str(error):
                raise
            system.incus("PUT", one.path("/state"), request, START)
    system.sql(database.set_key(one.id, marks.POWER, "RUNNING"), database.unset_keys(one.id, marks.START))


def start_or_mark(system: System, one: Instance) -> None:
    """Start an instance. If that fails, record the failure for `meshctl doctor` and raise the error.

    A request can fail although the instance has started. The failure is recorded only if Incus confirms it, because
    neither healing nor a boot restarts an instance that is recorded as stopped.
    """
    try:
        start(system, one)
    except OSError:
        if is_stopped(system, one):
            system.sql(
                database.set_key(one.id, marks.POWER, "STOPPED"), database.set_key(one.id, marks.START, marks.FAILED)
            )
        raise


def move(system: System, one: Instance, target: str, *, live: bool) -> None:
    """Migrate an instance to `target`, and record its original host.

    The record is removed when the instance returns to its original host.
    """
    if one.origin in {"", one.member}:
        system.sql(database.note_origin(one.id, one.member))
    origin = one.origin or one.member
    operation = system.begin("POST", one.path(target=target), _move_request(one, live=live), START)
    _follow(system, one, operation, LIVE if live else STALLED)
    one.member, one.config[marks.INCUS_ORIGIN] = target, origin
    forget_origin_at_home(system, one)


def _move_request(one: Instance, *, live: bool) -> dict[str, object]:
    """Return the body of the request that moves an instance.

    Incus 7.0 takes a request without `security.secureboot` for one that switches Secure Boot on. It then adds a
    volatile key, which a restricted project forbids. A move within the cluster does not store the request's keys.
    """
    request: dict[str, object] = {"migration": True, "live": live}
    if one.is_vm and _SECURE_BOOT in one.config:
        request["config"] = {_SECURE_BOOT: one.config[_SECURE_BOOT]}
    return request


def forget_origin_at_home(system: System, one: Instance) -> None:
    """Remove the record of an instance's original member if the instance is back on that member."""
    if one.origin in {"", one.member}:
        system.sql(database.unset_keys(one.id, marks.INCUS_ORIGIN, marks.ORIGIN))


def _follow(system: System, one: Instance, operation: str, patience: float) -> None:
    """Wait for a migration to finish. The timeout restarts whenever Incus reports progress."""
    progress, since = None, system.monotonic()
    while (seen := system.wait(operation, seconds=_WAIT))["status"] == "Running":
        if seen["metadata"] != progress:
            progress, since = seen["metadata"], system.monotonic()
        if system.monotonic() - since > system.stretched(patience):
            for transfer in concerning(one, operations(system)):
                if transfer["description"] == MIGRATING and transfer["may_cancel"]:
                    system.incus("DELETE", f"/1.0/operations/{transfer['id']}", seconds=_WAIT)
            raise OSError(f"the migration made no progress for {system.stretched(patience):g} s and was cancelled")


def prove_mapping(system: System) -> None:
    """Check that this host can map RBD images, by mapping and unmapping the placeholder image of Incus.

    All mappings of a host share one kernel client. If Ceph has blocklisted that client, every mapping fails until the
    host is rebooted, and no instance on Ceph can start on the host.
    """
    for pool, user in system.sql(database.CEPH_POOL)[0]:
        try:
            device = system.run("rbd", "--id", user, "map", "--read-only", f"{pool}/incus_{pool}").strip()
        except OSError as error:
            raise OSError(f"the host cannot map a Ceph image and needs a reboot: {error}") from error
        system.run("rbd", "unmap", device)
