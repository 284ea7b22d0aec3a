"""The Ceph client that all roles use to send batches of commands, with the shared paths and config-key names.

Starting `ceph` costs 0.15 s of CPU time, and each additional command costs 0.07 s. The helper program `ceph-ask`, which
the `ceph_config` role installs, sends any number of commands in one librados session for 0.08 s.

Because additional commands are so cheap, the function `survey` always sends the same set of status queries. Roles that
call it at the same time can then share one response. Commands have the JSON form that `ceph` itself sends, and the
function `shown` converts them to a command line.
"""

import errno
import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, TypeVar

from meshctl.errors import CommandError, CommandTimeout, ParseError
from meshctl.host.base import Host, Result
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.units import Unit, start_units, units

T = TypeVar("T")

ALLOW_SNAPS = 1 << 1
"""The file system flag CEPH_MDSMAP_ALLOW_SNAPS from ceph_fs.h. Ceph 16 does not print the names of flags."""

ASK = "/usr/local/lib/meshctl/ceph-ask"
CONF = "/etc/ceph/ceph.conf"

SECONDS = 5
"""The timeout for one Ceph command, in seconds. By default, `ceph` waits 300 s when there is no quorum."""

_OVERHEAD = 2 * SECONDS
"""The additional seconds that `ceph-ask` may need to start, find a monitor and detect unresponsive daemons."""

FOUNDING_KEY = "meshctl/founding"
"""The config-key that exists while a new Ceph cluster still runs with its temporary bootstrap settings.

The roles `ceph_mon` and `ceph_health` use this key.
"""

MIN_SIZE_KEY = "meshctl/min_size"
"""The config-key that records that `meshctl recover` has lowered the `min_size` of the pools.

The value maps each pool to its original `min_size`. The key exists until all placement groups are clean and the
`ceph_health` role has restored the original values.
"""

HANDOVER_KEY = "meshctl/handover"
"""The config-key under which the `handover` role stores the data that another operator needs to manage the cluster."""

_NO_QUORUM = "Too few monitors respond. Check each monitor on its own host: ceph daemon mon.HOST mon_status"
_NO_MANAGER = "The active Ceph manager does not respond, perhaps because its host is down. Check it with: ceph -s"

Command = Mapping[str, Any]

STATUS: Command = {"prefix": "status"}
HEALTH: Command = {"prefix": "health"}
MGR_STAT: Command = {"prefix": "mgr stat"}
MGR_DUMP: Command = {"prefix": "mgr dump", "keep": ["active_name", "standbys"]}
OSD_DUMP: Command = {"prefix": "osd dump"}
OSD_TREE: Command = {"prefix": "osd tree"}
RULES: Command = {"prefix": "osd crush rule dump"}
FS_DUMP: Command = {"prefix": "fs dump", "keep": ["filesystems", "standbys"]}
CONFIG_DUMP: Command = {"prefix": "config dump"}
FOUNDING_NOTE: Command = {"prefix": "config-key get", "key": FOUNDING_KEY}
MIN_SIZE_NOTE: Command = {"prefix": "config-key get", "key": MIN_SIZE_KEY}
HANDOVER: Command = {"prefix": "config-key get", "key": HANDOVER_KEY}
INCUS_CAPS: Command = {"prefix": "auth get", "entity": "client.incus", "keep": ["caps"]}

SURVEY = (
    *(STATUS, HEALTH, MGR_STAT, MGR_DUMP, OSD_DUMP, OSD_TREE, RULES, FS_DUMP, CONFIG_DUMP),
    *(FOUNDING_NOTE, MIN_SIZE_NOTE, HANDOVER, INCUS_CAPS),
)
"""The standard set of status queries, which the function `survey` always sends together."""


@dataclass(frozen=True, slots=True)
class Answer:
    """Ceph's response to one command. `status` is 0 or a negative errno."""

    status: int
    output: str
    error: str
    host: str = ""
    command: tuple[str, ...] = ()
    """The equivalent `ceph` command line, for messages."""

    def read(self, parse: Callable[[str], T]) -> T:
        """Parse the output with `parse`. Raises ParseError if the output has an unexpected format."""
        return parse_output(self.host, self.command, parse, self.output)


@dataclass(frozen=True, slots=True)
class Setting:
    """An entry in Ceph's configuration database, as in `ceph config set WHO NAME VALUE`."""

    who: str
    name: str
    value: str

    @property
    def set(self) -> Command:
        """The Ceph command that applies this setting."""
        return {"prefix": "config set", "who": self.who, "name": self.name, "value": self.value}

    @property
    def remove(self) -> Command:
        """The Ceph command that removes this setting."""
        return {"prefix": "config rm", "who": self.who, "name": self.name}


def purge_new(osd: int) -> Command:
    """Return the command that removes an OSD that was registered but never created.

    Ceph rejects the command for an OSD that has ever been up.
    """
    return {"prefix": "osd purge-new", "id": osd, "yes_i_really_mean_it": True}


def mon_socket(node: str) -> str:
    """Return the path of the admin socket of a host's monitor. The socket responds even without a quorum."""
    return f"/run/ceph/ceph-mon.{node}.asok"


def shown(command: Command) -> tuple[str, ...]:
    """Return the `ceph` command line that is equivalent to a JSON command."""
    words = [str(command["prefix"])]
    for name, value in command.items():
        if name not in {"prefix", "format", "to", "keep", "data"}:
            words += [str(word) for word in value] if isinstance(value, list) else [str(value)]
    to = str(command.get("to", ""))
    return ("ceph", "daemon", to, *words) if to.startswith("/") else ("ceph", *words)


async def ask(host: Host, *commands: Command, ok: Collection[int] | None = (0,)) -> list[Answer]:
    """Send read-only commands to Ceph through one host, in order, and return the responses.

    Commands go to the monitors by default. `to="mgr"` selects the active manager, and `to="/…asok"` selects a daemon on
    that host. Raises CommandError, with the equivalent command line, for the first response whose status is not in
    `ok`. `ok=None` accepts any status.
    """
    answers = await _send_queries(host, [_line(command) for command in commands], commands)
    _check(host, commands, answers, ok)
    return answers


async def ask_monitor(host: Host, node: str) -> Answer:
    """Return the answer of a host's monitor to `mon_status`. Raises CommandTimeout if the monitor runs but is late."""
    (answer,) = await ask(host, {"prefix": "mon_status", "to": mon_socket(node)}, ok=None)
    if answer.error.startswith(TimeoutError.__name__):
        raise CommandTimeout(host.name, answer.command, float(host.reply_timeout(SECONDS)))
    return answer


async def survey(host: Host, *commands: Command, ok: Collection[int] = (0,)) -> list[Answer]:
    """Send the standard set of status queries (`SURVEY`), and return only the responses to `commands`.

    The queries run concurrently. Raises CommandError for the first requested response whose status is not in `ok`.
    """
    answers = await _send_queries(host, ["[" + ", ".join(_line(command) for command in SURVEY) + "]"], SURVEY)
    if len(answers) != len(SURVEY):
        raise ParseError(host.name, [ASK], f"{len(SURVEY)} answers", str(answers))
    chosen = [answers[SURVEY.index(command)] for command in commands]
    _check(host, commands, chosen, ok)
    return chosen


def _line(command: Command) -> str:
    return json.dumps({"format": "json", **command})


async def _send_queries(host: Host, rounds: Sequence[str], commands: Sequence[Command]) -> list[Answer]:
    argv = [ASK, host.reply_timeout(SECONDS), *rounds]
    result = await host.query(argv, timeout=SECONDS * len(rounds) + _OVERHEAD)
    answers = zip(parse(host.name, argv, result.stdout), commands, strict=False)
    return [replace(answer, host=host.name, command=shown(command)) for answer, command in answers]


async def tell(host: Host, *rounds: Sequence[Command], reason: str) -> None:
    """Send commands that change the Ceph cluster, using `host` as the client.

    Each item of `rounds` is a batch of commands, and the batches run in order. The commands of a batch run
    concurrently, so that the monitors commit them together. Raises CommandError for the first command that Ceph
    rejects.
    """
    wanted = [list(commands) for commands in rounds if commands]
    argv = [ASK, host.patience(SECONDS), *(json.dumps(commands) for commands in wanted)]
    result = await host.run(argv, reason=reason, timeout=SECONDS * len(wanted) + _OVERHEAD)
    if result.stdout:  # a dry run has no output
        flat = [command for commands in wanted for command in commands]
        _check(host, flat, parse(host.name, argv, result.stdout), (0,))


async def keep(host: Host, key: str, value: bytes, *, reason: str) -> None:
    """Store a value of at most 65,536 bytes under a config-key.

    The value is sent on standard input, because it may be a secret. Raises CommandError if the monitors reject it.
    """
    argv = [ASK, host.patience(SECONDS), json.dumps(_store_command(key))]
    _check_stored(host, key, await host.run(argv, stdin=value, reason=reason, timeout=SECONDS + _OVERHEAD))


async def keep_copy(host: Host, key: str, value: bytes) -> None:
    """Store a copy of the operator's data under a config-key.

    The copy does not affect any service, so the write is not reported as a change.
    """
    argv = [ASK, host.patience(SECONDS), json.dumps(_store_command(key))]
    _check_stored(host, key, await host.safeguard(argv, stdin=value, timeout=SECONDS + _OVERHEAD))


async def delete_copies(host: Host, keys: Iterable[str]) -> None:
    """Delete the copies that `keep_copy` has stored under these config-keys. This is not reported as a change."""
    commands = [{"prefix": "config-key rm", "key": key} for key in keys]
    argv = [ASK, host.patience(SECONDS), json.dumps(commands)]
    result = await host.safeguard(argv, timeout=SECONDS + _OVERHEAD)
    if result and result.stdout:  # a dry run has no output
        _check(host, commands, parse(host.name, argv, result.stdout), (0,))


def _store_command(key: str) -> Command:
    return {"prefix": "config-key set", "key": key, "data": True}


def _check_stored(host: Host, key: str, result: Result | None) -> None:
    if result and result.stdout:  # a dry run has no output
        _check(host, [_store_command(key)], parse(host.name, result.argv, result.stdout), (0,))


def parse(host: str, argv: Sequence[str], output: str) -> list[Answer]:
    """Parse the output of `ceph-ask`. Raises ParseError if the output has an unexpected format."""
    try:
        return [Answer(int(a["status"]), str(a["output"]), str(a["error"])) for a in json.loads(output)]
    except (ValueError, KeyError, TypeError, RecursionError) as error:
        raise ParseError(host, argv, "a JSON list of answers", output) from error


def _check(host: Host, commands: Sequence[Command], answers: Sequence[Answer], ok: Collection[int] | None) -> None:
    for command, answer in zip(commands, answers, strict=False):
        if ok is not None and answer.status not in ok:
            late = answer.status == -errno.ETIMEDOUT
            message = answer.error or answer.output or ("Ceph did not answer in time" if late else "no reason given")
            advice = (_NO_MANAGER if command.get("to") == "mgr" else _NO_QUORUM) if late else ""
            raise CommandError(host.name, shown(command), -answer.status, message, advice=advice)
    if len(answers) != len(commands) and ok is not None:
        raise ParseError(host.name, [ASK], f"{len(commands)} answers", str(answers))


async def keep_running(host: Host, service: str, *pulled_in_by: str) -> None:
    """Start and enable a service. Also enable the units in `pulled_in_by`, which start the service at boot."""
    await start(host, await units(host, service, *pulled_in_by, files=False), service)


async def start(host: Host, seen: Mapping[str, Unit], *services: str) -> None:
    """Start the given services if they are not running, and enable every unit in `seen` to start at boot."""
    stopped = [name for name in services if not seen[name].runs]
    idle = [name for name, other in seen.items() if not other.enabled]
    if idle:
        await host.run(["systemctl", "enable", "--", *idle], reason="Ceph would not start at boot")
    if stopped:
        await start_units(host, *stopped, reason=", ".join(f"{name} is {seen[name].state}" for name in stopped))
