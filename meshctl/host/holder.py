"""Information about the run that holds a lock, so that other operators can find its user and process."""

import getpass
import json
import os
import socket
from dataclasses import asdict, dataclass, fields, replace
from datetime import UTC, datetime
from typing import Self

UNKNOWN = "unknown"

TIME = "%Y-%m-%d %H:%M:%S UTC"
"""The format of a run's start time."""


@dataclass(frozen=True, slots=True)
class Holder:
    """The meshctl run that holds a lock. All fields, including the time, are informational and never affect locking."""

    who: str
    """The operator's login name."""
    where: str
    """The machine that meshctl runs on."""
    since: str
    """The time in UTC at which the run started or took the lock, according to the operator's machine."""
    run: str
    """The name of the run's log file in the operator's state directory, without `.jsonl`."""
    process: str = UNKNOWN
    """The process ID of meshctl on the operator's machine."""

    @classmethod
    def here(cls, run: str) -> Self:
        """Return a Holder for the current process and the current time."""
        since = datetime.now(UTC).strftime(TIME)
        return cls(_login(), socket.gethostname(), since, run, str(os.getpid()))

    @classmethod
    def decode(cls, line: str) -> Self:
        """Parse the output of `encode`.

        Missing or malformed fields become "unknown". Unprintable characters are replaced, so that the result is safe to
        show in a terminal.
        """
        try:
            found = json.loads(line)
        except ValueError:
            found = {}
        if not isinstance(found, dict):
            found = {}
        return cls(*(_printable(found.get(field.name)) for field in fields(cls)))

    def from_now(self) -> Self:
        """Return this record with the current time."""
        return replace(self, since=datetime.now(UTC).strftime(TIME))

    def encode(self) -> str:
        """Serialise this record as one line of ASCII JSON."""
        return json.dumps(asdict(self))

    def __str__(self) -> str:
        return f"{self.who} on {self.where} since {self.since}, run {self.run} (process {self.process})"


def _login() -> str:
    """Return the name of the user who invoked sudo, or else the current user's name or numeric ID."""
    try:
        return os.environ.get("SUDO_USER") or getpass.getuser()
    except (KeyError, OSError):  # getpass: KeyError up to Python 3.12, then OSError
        return str(os.getuid())


def _printable(value: object) -> str:
    text = value if isinstance(value, str) and value else UNKNOWN
    return "".join(letter if letter.isprintable() else "?" for letter in text[:200])
