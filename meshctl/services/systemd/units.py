"""Query and start systemd units, and explain why they failed."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase

from meshctl.errors import CommandError, HostError
from meshctl.host.base import RUN_TIMEOUT, Host
from meshctl.host.merging import SHOW_STATES, SHOW_UNITS
from meshctl.services.parsing import parse_output, parser

# $1 is a unit, and the other arguments are files. InactiveExitTimestamp is the time when the unit began to start,
# before it read any file. It is empty or n/a if the unit never started.
_UNREAD = """
unit=$1; shift
started=$(systemctl show --timestamp=us+utc -P InactiveExitTimestamp -- "$unit") || exit
case $started in *UTC) find "$@" -newerct "$started" 2>/dev/null || :; esac
"""


@dataclass(frozen=True, slots=True)
class Unit:
    """The state of a systemd unit.

    `state` is active, activating, inactive, failed and so on. A unit that does not exist is inactive. A unit that waits
    for other units before it starts counts as activating, although systemd reports it as inactive with a job.
    """

    name: str
    state: str = "inactive"
    enabled: bool = False
    """Whether the unit is enabled to start at boot."""
    stale: bool = False
    """Whether the unit's files have changed and systemd needs a daemon-reload."""
    masked: bool = False
    """Whether the unit is masked. A masked unit may still run until the next boot."""
    disabled: bool = False
    """Whether the unit is disabled. A generated or static unit is neither `disabled` nor `enabled`."""

    @property
    def active(self) -> bool:
        """Whether the unit is running."""
        return self.state == "active"

    @property
    def installed(self) -> bool:
        """Whether the host has the unit. A static unit counts only while it runs."""
        return self.runs or self.enabled or self.disabled or self.masked

    @property
    def runs(self) -> bool:
        """Whether the unit is running or starting."""
        return self.state in {"active", "activating"}


async def units(host: Host, *names: str, files: bool = True) -> dict[str, Unit]:
    """Return the state of the named units. A pattern such as `ceph-osd@*` matches the loaded units.

    With `files=False`, systemd does not check whether the unit files have changed, which makes the query much faster.
    The field `Unit.stale` is then always false.
    """
    argv = [*(SHOW_UNITS if files else SHOW_STATES), *names]
    found = parse_output(host.name, argv, parse, (await host.query(argv)).stdout)
    matching = {
        name: unit for asked in names if "*" in asked for name, unit in found.items() if fnmatchcase(name, asked)
    }
    return {name: found.get(name, Unit(name)) for name in names if "*" not in name} | matching


async def reload_if_stale(host: Host, *names: str, reason: str) -> None:
    """Reload systemd if one of the units is stale now.

    An earlier answer is not enough, because all units are stale for a moment while another role enables a unit.
    """
    if any(unit.stale for unit in (await units(host, *names)).values()):
        await host.run(["systemctl", "daemon-reload"], reason=reason)


async def unread(host: Host, unit: str, *paths: str) -> list[str]:
    """Return the files that have changed since the unit last started. Missing files count as unchanged.

    This detects that an earlier run was killed between writing a file and restarting the daemon. It does not work for
    daemons that are reloaded, because a reload does not update the start time.
    """
    if not paths:
        return []
    return (await host.query(["sh", "-c", _UNREAD, "sh", unit, *paths])).stdout.splitlines()


async def start_units(
    host: Host,
    *names: str,
    reason: str,
    restart: bool = False,
    timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
) -> None:
    """Start units, or restart them if `restart` is set. A unit that has hit its StartLimitBurst is reset.

    Raises CommandError with the last log lines of a failed service, which systemctl itself does not print.
    """
    argv = ["systemctl", "restart" if restart else "start", *names]
    if (await host.run(argv, reason=reason, timeout=timeout, ok=(0, 1))).ok:
        return
    # The start limit cannot be detected, because the property Result stays "exit-code" when the limit follows a
    # failure.
    await host.run(["systemctl", "reset-failed", *names], reason="the unit may have hit its start limit", ok=None)
    tried = await host.run(argv, reason=reason, timeout=timeout, ok=(0, 1))
    if tried.ok:
        return
    failed = [name for name in names if name in tried.stderr] or names
    last = ["journalctl", "-q", "-n", "3", "-o", "cat", *(f"_SYSTEMD_UNIT={name}" for name in failed)]
    journal = await host.query(last, ok=None)
    advice = f"For the full log, run on that host: journalctl -u {' -u '.join(failed)}"
    raise CommandError(host.name, argv, tried.status, journal.stdout.strip() or tried.stderr, advice=advice)


def refuse_masked(host: Host, found: Iterable[Unit]) -> None:
    """Raise HostError for masked units: the operator masked them, so meshctl doesn't unmask them."""
    if names := [unit.name for unit in found if unit.masked]:
        raise HostError(
            host.name,
            f"these units are masked and will not start at boot: {', '.join(names)}",
            advice=f"If they no longer need to be masked, run `systemctl unmask {' '.join(names)}`",
        )


@parser
def parse(output: str) -> dict[str, Unit]:
    """Parse the output of `systemctl show -p Id,ActiveState,UnitFileState,NeedDaemonReload,Job`, keyed by unit."""
    blocks = (dict(line.split("=", 1) for line in block.splitlines() if "=" in line) for block in output.split("\n\n"))
    return {block["Id"]: _unit(block) for block in blocks if "Id" in block}


def _unit(fields: dict[str, str]) -> Unit:
    state = fields["ActiveState"]
    return Unit(
        fields["Id"],
        "activating" if state == "inactive" and fields.get("Job") else state,
        enabled=fields.get("UnitFileState") == "enabled",
        stale=fields.get("NeedDaemonReload") == "yes",
        masked=fields.get("UnitFileState", "").startswith("masked"),
        disabled=fields.get("UnitFileState") == "disabled",
    )


_LINES = 3
_ERROR_LINE = re.compile(
    r"error|fail|unable|cannot|can't|denied|refused|in use|no space|corrupt|missing|\(\d+\)", re.IGNORECASE
)
_SYSTEMD = re.compile(r"^\S+\.(service|socket): |^(Start|Stopp)(ed|ing) |^Failed to start \S+\.service")
"""Matches systemd's own log lines about a unit, which do not explain why the unit failed."""

_FAILURE_PROPERTIES = "ActiveState,SubState,Result,LoadState,MainPID,NRestarts"
_FAILURE_SCRIPT = (
    f'systemctl show -p {_FAILURE_PROPERTIES} -- "$1"; echo; journalctl -q -b -u "$1" -n 40 -o cat --no-pager'
)


@dataclass(frozen=True, slots=True)
class UnitFailure:
    """The state and the relevant log lines of a unit that is not running.

    `failed` is true if systemd will not restart the unit. `state` has the form "failed (failed, exit-code)".
    """

    failed: bool
    state: str
    lines: tuple[str, ...]
    load: str = "loaded"
    """The unit's LoadState, such as `loaded`, `not-found` or `masked`."""
    restarts: bool = False
    """Whether the daemon has exited, and systemd has not started its next process yet."""
    runs_from_unit_file: bool = False
    """Whether the unit is active and still has its file. A daemon can outlive the removal of its package."""

    def __str__(self) -> str:
        return "\n".join((self.state, *self.lines))


async def unit_failure(host: Host, unit: str) -> UnitFailure:
    """Return the state and the relevant log lines of a unit that should be running but is not."""
    argv = ["sh", "-c", _FAILURE_SCRIPT, "sh", unit]
    result = await host.query(argv, ok=None)
    return parse_output(host.name, argv, parse_failure, result.stdout)


async def has_exited(host: Host, unit: str) -> bool:
    """Return whether a daemon has exited and awaits its restart. Requests to its socket then hang."""
    argv = ["systemctl", "show", "-p", _FAILURE_PROPERTIES, "--", unit]
    result = await host.query(argv, ok=None)
    return parse_output(host.name, argv, parse_failure, result.stdout).restarts


def _awaits_restart(fields: Mapping[str, str]) -> bool:
    """Return whether a daemon has exited. Its unit may be in ExecStartPre or ExecStartPost, which can take long."""
    if fields.get("SubState", "").startswith("auto-restart"):
        return True
    lacks_process = fields.get("ActiveState") == "activating" and fields.get("MainPID") == "0"
    has_failed_before = fields.get("Result") != "success" or fields.get("NRestarts") != "0"
    return lacks_process and has_failed_before


@parser
def parse_failure(output: str) -> UnitFailure:
    """Parse `systemctl show` output followed by a blank line and the journal. Lines that look like errors are kept."""
    shown, _, journal = output.partition("\n\n")
    fields = dict(line.split("=", 1) for line in shown.splitlines() if "=" in line)
    active = fields.get("ActiveState", "unknown")
    own = journal.splitlines() if active != "active" else []  # an active unit's log may be from an earlier start
    lines = [line.strip() for line in own if line.strip() and not _SYSTEMD.search(line)]
    errors = list(dict.fromkeys(line for line in lines if _ERROR_LINE.search(line)))
    state = f"{active} ({fields.get('SubState', '')}, {fields.get('Result', '')})"
    load = fields.get("LoadState", "loaded")
    return UnitFailure(
        failed=active == "failed",
        state=state,
        lines=tuple((errors or lines)[-_LINES:]),
        load=load,
        restarts=_awaits_restart(fields),
        runs_from_unit_file=(active, load) == ("active", "loaded"),
    )
