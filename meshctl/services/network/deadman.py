"""A dead-man switch for network changes: the host rolls a change back unless a new SSH connection confirms it.

The host performs the rollback by itself with the script `deadman.sh`, which a transient systemd timer runs. If the host
loses power before the timer expires, a systemd unit runs the script at the next boot. docs/how-to/wiring.md
describes the feature for operators.
"""

import asyncio
import uuid
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from meshctl.errors import (
    CommandError,
    CommandTimeout,
    ConnectError,
    ConnectionLost,
    HostError,
    RolledBackError,
    WaitError,
)
from meshctl.host.base import Host, Result
from meshctl.topology import Topology

SCRIPT = Path(__file__).with_name("deadman.sh").read_bytes()

DEADLINE = 15.0
"""The seconds until the host rolls back an unconfirmed change.

A change takes less than 1 s, and a failed connection attempt takes 3 s.
"""

ANSWER_TIMEOUT = 30.0
"""The seconds after the rollback deadline within which the host must respond again.

The rollback waits up to 10 s for a hung systemd-networkd.
"""

FOLDER = "/var/lib/meshctl/rollback"
PENDING = f"{FOLDER}/pending"

FILTER = "/usr/local/lib/meshctl/firewall"
"""The file with meshctl's nftables rules. A rollback that restores this file also restores the rules.

`deadman.sh` contains the same path.
"""

# $0 is the directory. The script is replaced instead of overwritten, because a shell may be reading it.
_INSTALL = (
    'umask 077 && mkdir -p "$0" && cat >"$0/deadman.new" && mv "$0/deadman.new" "$0/deadman" && '
    'exec sh "$0/deadman" "$@"'
)
_COMMAND = '[ -e "$0/deadman" ] || exit 3; exec sh "$0/deadman" "$@"'
_NOT_PENDING = 3
_ANOTHER_PENDING = 4
"""The exit code of `deadman.sh` when an earlier network change is still unconfirmed.

The earlier change comes from another role or from a killed meshctl run, and has its own rollback timer.
"""

_UNREACHABLE = (TimeoutError, ConnectError, ConnectionLost, CommandTimeout)


def deadline(topology: Topology, seconds: float = DEADLINE) -> float:
    """Return the number of seconds after which a host rolls back an unconfirmed network change.

    The result is never less than the SSH connect timeout, which may be long for slow hosts such as emulated machines.
    """
    timeouts = topology.timeouts
    return max(timeouts.stretched(seconds), timeouts.unless_set(topology.ssh, "connect_timeout"))


@asynccontextmanager
async def guarded(
    host: Host, paths: Collection[str], nics: Collection[str], *, deadline: float = DEADLINE
) -> AsyncIterator[None]:
    """Protect a change to the given files and NICs with an automatic rollback.

    The `with` block must apply the change and wait for its effect. A new SSH connection then confirms it. Raises
    RolledBackError, with the host restored, if the change or the new connection fails. If the task is cancelled, the
    host rolls the change back by itself.
    """
    clock = asyncio.get_running_loop().time
    token = uuid.uuid4().hex
    expires = await _arm(host, token, deadline, paths, nics)
    if expires is None:
        yield  # a dry run
        return
    try:
        async with asyncio.timeout_at(expires):
            yield
            await _call(host, "confirm", token, fresh=max(1.0, expires - clock()))
    except (TimeoutError, HostError, WaitError) as error:
        restored = await _roll_back(host, token, max(0.0, expires - clock()))
        if restored is not None:
            raise _explain(host, error, restored, deadline) from error


async def unconfirmed(host: Host) -> bool:
    """Return whether a network change is neither confirmed nor rolled back, as happens just after a run is killed."""
    return (await host.query(["cat", "--", PENDING], ok=None)).ok


async def take_back(host: Host) -> None:
    """Immediately roll back an unconfirmed network change that a killed meshctl run left behind.

    Otherwise the rollback timer could expire in the middle of the current run.
    """
    await _call(host, "rollback", "now")


async def _arm(host: Host, token: str, seconds: float, paths: Collection[str], nics: Collection[str]) -> float | None:
    """Arm the rollback timer and return its expiry time on the event loop's clock, or None in a dry run."""
    argv = ["sh", "-c", _INSTALL, FOLDER, "arm", token, f"{seconds:g}", *sorted(paths), "--", *sorted(nics)]
    clock = asyncio.get_running_loop().time
    began = clock()
    try:
        return began + seconds if await host.safeguard(argv, stdin=SCRIPT) else None
    except CommandError as error:
        if error.status != _ANOTHER_PENDING:
            raise

    async def pending() -> str:
        return "the change is still unconfirmed" if await unconfirmed(host) else ""

    await host.until("an earlier network change to finish", pending, timeout=seconds + ANSWER_TIMEOUT)
    began = clock()
    return began + seconds if await host.safeguard(argv, stdin=SCRIPT) else None


async def _call(host: Host, *arguments: str, fresh: float | None = None) -> Result | None:
    return await host.safeguard(["sh", "-c", _COMMAND, FOLDER, *arguments], fresh=fresh)


async def _roll_back(host: Host, token: str, left: float) -> Sequence[str] | None:
    """Roll back a change and return what the host restored, or None if the change was already confirmed.

    If the host is unreachable, wait for its timer to roll the change back. Raises ConnectError if the host is still
    unreachable after that.
    """
    try:
        result = await _call(host, "rollback", token, fresh=left + ANSWER_TIMEOUT)
    except CommandError as error:
        if error.status == _NOT_PENDING:
            return None  # the confirmation arrived, and only its response was lost
        raise
    except (ConnectError, ConnectionLost) as error:
        raise ConnectError(
            host.name,
            f"the host has not responded since its network was changed, although it should have rolled back: {error}",
            advice=f"On the host's console, run `journalctl -u 'meshctl-rollback*'`, "
            f"then `sh {FOLDER}/deadman rollback now`. "
            "A reboot also rolls the change back.",
        ) from error
    return result.stdout.splitlines() if result else ()


def _explain(host: Host, error: Exception, restored: Sequence[str], deadline: float) -> RolledBackError:
    if isinstance(error, _UNREACHABLE):
        why = f"the host could not be reached over a new connection within {deadline:g} s"
        advice = (
            f"{host.name} is reachable again with its previous configuration. The change may have broken the "
            "connection from this machine. Look for a subnet that covers the address of this machine or of the host, "
            "or for a change to the NIC that SSH uses. "
            "Correct the topology (`meshctl plan` shows the files), then run bootstrap again. "
            "If the host was only overloaded, run bootstrap again. If that happens often, raise `timeouts.slow`."
        )
    else:
        why = error.message if isinstance(error, HostError | WaitError) else str(error)
        advice = f"{host.name} is configured as before. Fix the cause, then run bootstrap again."
    return RolledBackError(host.name, why, restored, advice=advice)
