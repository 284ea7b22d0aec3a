"""A dead-man switch for network changes: the host rolls a change back unless a new SSH connection confirms it.

The host performs the rollback by itself with the script `deadman.sh`, which a transient systemd timer runs. If the host
loses power before the timer expires, a systemd unit runs the script at the next boot. docs/how-to/wiring.md
describes the feature for operators.

A change may interrupt the connection although it works. meshctl therefore connects again until the deadline, and the
rollback runs in a unit of its own.
"""

import asyncio
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from meshctl.errors import (
    AuthError,
    CommandError,
    CommandTimeout,
    ConnectError,
    ConnectionLost,
    HostError,
    HostKeyError,
    LostLockError,
    RolledBackError,
    WaitError,
)
from meshctl.host.base import Host, Result
from meshctl.host.wait import until
from meshctl.reminders import waiting_for
from meshctl.topology import Topology

_FUNCTIONS = b"".join(Path(__file__).with_name(name).read_bytes() for name in ("ifupdown.sh", "bonds.sh"))
SCRIPT = _FUNCTIONS + Path(__file__).with_name("deadman.sh").read_bytes()

DEADLINE = 15.0
"""The seconds until the host rolls back an unconfirmed change.

A change takes less than 1 s, and a failed connection attempt takes 3 s.
"""

OUTAGE_DEADLINE = 100.0
"""The deadline in seconds for a change that may reset the management NIC or restart its DHCP client.

A port needs up to 9 s for its carrier, and spanning tree blocks it for 30 s. A DHCP client doubles its pauses, so its
next request comes about 65 s after its start. dhcpcd then probes the address for up to 9 s.
"""

ANSWER_TIMEOUT = 120
"""The seconds after the rollback deadline within which the host must respond again.

The rollback may cause the same outage as the change.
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
# The DHCP client that `ifup` starts must outlive the unit.
_ROLL_BACK = (
    '[ -e "$0/deadman" ] || exit 3; '
    'systemd-run -q --collect --service-type=oneshot --property=KillMode=process --unit="meshctl-rollback-now-$$" '
    '--setenv=MESHCTL_SLOW="${MESHCTL_SLOW:-1}" /bin/sh "$0/deadman" "$@"; '
    '[ -e "$0/deadman" ] || exit 3; '
    '[ ! -e "$0/pending" ] || { echo "the rollback did not finish" >&2; exit 1; }; '
    'cat "$0/report"'
)
_NOT_PENDING = 3
_ANOTHER_PENDING = 4
"""The exit code of `deadman.sh` when an earlier network change is still unconfirmed.

The earlier change comes from another role or from a killed meshctl run, and has its own rollback timer.
"""

_STILL_RUNNING = 7
_NOT_STARTED = 8
"""The exit codes of a confirmation while the detached script has not succeeded, and if it was never started."""

_FAILED = "the change failed: "
_UNFINISHED = "the change did not finish: "
"""The beginnings of the line about a detached script in the report of a rollback."""

_INTERRUPTED = (ConnectionLost, CommandTimeout)
"""The errors of a command whose response did not arrive. The command may or may not have run."""


def deadline(topology: Topology, seconds: float = DEADLINE) -> float:
    """Return the number of seconds after which a host rolls back an unconfirmed network change.

    The result is never less than the SSH connect timeout, which may be long for slow hosts such as emulated machines.
    """
    timeouts = topology.timeouts
    return max(timeouts.stretched(seconds), timeouts.unless_set(topology.ssh, "connect_timeout"))


@dataclass
class Guard:
    """An armed rollback, with the ways to make a change that may interrupt the connection."""

    host: Host
    token: str
    expires: float
    """The time of the rollback on the event loop's clock."""
    detached: bool = False

    @property
    def seconds_left(self) -> float:
        """The seconds until the host rolls back."""
        return max(0.0, self.expires - _now())

    async def detach(self, script: bytes, arguments: Sequence[str], *, reason: str) -> None:
        """Start a shell script that finishes the change, in a unit that does not depend on the connection.

        The script must wait for its effect, and may use the functions of `ifupdown.sh` and `bonds.sh`. The change is
        confirmed only after the script has succeeded. If the script fails, the host rolls back at once.
        """
        self.detached = True
        with suppress(*_INTERRUPTED):  # The confirmation finds out whether the script has started.
            argv = ["sh", f"{FOLDER}/deadman", "detach", *arguments]
            await self.host.run(argv, reason=reason, stdin=_FUNCTIONS + script)

    async def activate(
        self, commands: Awaitable[None], what: str, probe: Callable[[], Awaitable[str]], *, seconds: float
    ) -> None:
        """Run the last commands of a change, and wait for their effect as `Host.until` does.

        If the connection is lost meanwhile, connect again and let `probe` decide whether the change is complete.
        """
        try:
            await commands
            await self.host.until(what, probe, timeout=seconds, every=0.1)
        except (*_INTERRUPTED, LostLockError) as interruption:
            try:
                await self._wait_after_outage(what, probe, seconds)
            except WaitError:
                raise interruption from None

    async def _wait_after_outage(self, what: str, probe: Callable[[], Awaitable[str]], seconds: float) -> None:
        while True:  # `guarded` ends the loop at the deadline.
            await _over_new_connection(self.host, ["true"], self.expires)
            with suppress(*_INTERRUPTED):
                return await self.host.until(what, probe, timeout=seconds, every=0.1)


@asynccontextmanager
async def guarded(
    host: Host, paths: Collection[str], nics: Collection[str], *, deadline: float = DEADLINE
) -> AsyncIterator[Guard]:
    """Protect a change to the given files and NICs with an automatic rollback.

    The `with` block must apply the change and wait for its effect. A new SSH connection then confirms it. Raises
    RolledBackError, with the host restored, if the change fails or cuts the host off. If the block loses the connection
    or the lock although the host answers in time, the host is also restored, but that loss is raised, so that the run
    repeats the step. If the task is cancelled, the host rolls the change back by itself.
    """
    token = uuid.uuid4().hex
    expires = await _arm(host, token, deadline, paths, nics)
    guard = Guard(host, token, expires or 0.0)
    if expires is None:
        yield guard  # a dry run
        return
    try:
        async with asyncio.timeout_at(expires):
            yield guard
            await _confirm(guard)
    except (TimeoutError, HostError, WaitError) as error:
        await _recover(guard, error, deadline)


async def unconfirmed(host: Host) -> bool:
    """Return whether a network change is neither confirmed nor rolled back, as happens just after a run is killed."""
    return (await host.query(["cat", "--", PENDING], ok=None)).ok


async def take_back(host: Host) -> None:
    """Immediately roll back an unconfirmed network change that a killed meshctl run left behind.

    Otherwise the rollback timer could expire in the middle of the current run.
    """
    try:
        await host.safeguard(["sh", "-c", _ROLL_BACK, FOLDER, "rollback", "now"], timeout=ANSWER_TIMEOUT)
    except _INTERRUPTED:
        await _over_new_connection(host, ["true"], _answer_limit(host, _now()))
        await _wait_for_earlier_change(host, ANSWER_TIMEOUT)


def _now() -> float:
    return asyncio.get_running_loop().time()


async def _arm(host: Host, token: str, seconds: float, paths: Collection[str], nics: Collection[str]) -> float | None:
    """Arm the rollback timer and return its expiry time on the event loop's clock, or None in a dry run."""
    argv = ["sh", "-c", _INSTALL, FOLDER, "arm", token, f"{seconds:g}", *sorted(paths), "--", *sorted(nics)]
    began = _now()
    try:
        return began + seconds if await host.safeguard(argv, stdin=SCRIPT) else None
    except CommandError as error:
        if error.status != _ANOTHER_PENDING:
            raise
    await _wait_for_earlier_change(host, OUTAGE_DEADLINE + ANSWER_TIMEOUT)
    began = _now()
    return began + seconds if await host.safeguard(argv, stdin=SCRIPT) else None


async def _wait_for_earlier_change(host: Host, seconds: float) -> None:
    async def pending() -> str:
        return "the change is still unconfirmed" if await unconfirmed(host) else ""

    await host.until("an earlier network change to finish", pending, timeout=seconds)


def _answer_limit(host: Host, start: float) -> float:
    """Return the time by which a host must answer again, if its rollback begins at `start`."""
    return start + float(host.patience(ANSWER_TIMEOUT))


async def _over_new_connection(host: Host, argv: Sequence[str], limit: float) -> Result | None:
    """Run a repeatable command over a new connection, and try again until `limit` if that connection is lost too."""
    results: list[Result | None] = []

    async def interruption() -> str:
        try:
            results.append(await host.safeguard(argv, fresh=max(1.0, limit - _now())))
        except _INTERRUPTED as error:
            return error.message
        return ""

    try:
        await until(f"a new connection to {host.name}", interruption, timeout=max(1.0, limit - _now()), rest=0)
    except WaitError as error:
        raise ConnectionLost(host.name, error.seen) from error
    return results[0]


async def _confirm(guard: Guard) -> None:
    """Confirm the change over a new connection, as soon as its detached script has succeeded."""
    argv = ["sh", "-c", _COMMAND, FOLDER, "confirm", guard.token]
    if guard.detached:
        argv.append("detached")

    async def obstacle() -> str:
        try:
            await _over_new_connection(guard.host, argv, guard.expires)
        except CommandError as error:
            if error.status == _STILL_RUNNING:
                return "the change is still running"
            if error.status == _NOT_STARTED:
                raise ConnectionLost(guard.host.name, "the connection was lost before the network change") from error
            if error.status == _NOT_PENDING:  # The host has rolled back, or only a confirmation's response was lost.
                raise TimeoutError from error
            raise
        return ""

    await until(f"the network change on {guard.host.name}", obstacle, timeout=guard.seconds_left, rest=0)


async def _recover(guard: Guard, error: Exception, deadline: float) -> None:
    """Roll back after an error and raise the error that explains it. Return if the change was confirmed after all."""
    host = guard.host
    try:
        with waiting_for(f"{host.name} to roll its network change back", timeout=ANSWER_TIMEOUT):
            await _over_new_connection(host, ["true"], _answer_limit(host, guard.expires))
            in_time = guard.seconds_left > 0
            report = await _roll_back(guard)
    except (HostKeyError, AuthError):
        raise
    except (ConnectError, *_INTERRUPTED) as silence:
        raise ConnectError(
            host.name,
            f"the host has not responded since its network was changed, although it should have rolled back: {silence}",
            advice=f"On the host's console, run `journalctl -u 'meshctl-rollback*'`, "
            f"then `sh {FOLDER}/deadman rollback now`. "
            "A reboot also rolls the change back.",
        ) from silence
    if report is None:
        return
    if in_time and isinstance(error, ConnectionLost | LostLockError):
        raise error
    raise _explain(host, error, report, deadline, in_time=in_time) from error


async def _roll_back(guard: Guard) -> Sequence[str] | None:
    """Roll back a change unless the host has done so, and return the report, or None if the change was confirmed."""
    host = guard.host
    argv = ["sh", "-c", _ROLL_BACK, FOLDER, "rollback", guard.token]
    try:
        result = await _over_new_connection(host, argv, _answer_limit(host, _now()))
    except CommandError as error:
        if error.status == _NOT_PENDING:
            return None  # the confirmation arrived, and only its response was lost
        raise
    return result.stdout.splitlines() if result else ()


def _line_after(prefix: str, report: Sequence[str]) -> str | None:
    """Return the rest of the report's line that begins with `prefix`, or None if there is no such line."""
    return next((line.removeprefix(prefix) for line in report if line.startswith(prefix)), None)


def _explain(host: Host, error: Exception, report: Sequence[str], deadline: float, *, in_time: bool) -> RolledBackError:
    advice = f"{host.name} is configured as before. Fix the cause, then run the command again."
    if (output := _line_after(_FAILED, report)) is not None:
        why = output or "its script failed"
    elif (output := _line_after(_UNFINISHED, report)) is not None:
        why = f"it did not finish within {deadline:g} s: {output or 'its script printed nothing'}"
        advice = (
            f"{host.name} is reachable again with its previous configuration. If its address comes from DHCP, check "
            "that the server is running and reserves that address for the host's MAC address. "
            "Then run the command again. If the network needs more time, raise `timeouts.slow`."
        )
    elif isinstance(error, TimeoutError | ConnectError | ConnectionLost) or not in_time:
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
    return RolledBackError(host.name, why, report, advice=advice)
