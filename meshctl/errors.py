"""The hierarchy of the errors that meshctl reports, with their exit codes.

::

    MeshctlError                 message, advice, exit code (see docs/reference/cli.md)
    ├── UsageError           1   the command line is invalid
    ├── TopologyError        3   the topology file is invalid; lists every error with its position
    ├── HostError            1   a failure on one host; has the host's name
    │   ├── ConnectError         the host is unreachable or cannot be verified
    │   │   ├── HostKeyError     the host key is unknown or has changed
    │   │   └── AuthError        the login or sudo was rejected
    │   ├── ConnectionLost       the connection was lost during a command
    │   ├── CommandError         a command failed; has argv, status and stderr
    │   ├── CommandTimeout       a command timed out
    │   ├── ParseError           a command's output has an unexpected format
    │   ├── RefusedError     6   continuing would destroy something that meshctl did not create
    │   │   ├── StandaloneIncusError  the first host's Incus is in use and could be adopted
    │   │   └── FormerSelfError  the cluster still lists the node's previous machine
    │   ├── RolledBackError  4   a network change was rolled back; lists what was restored
    │   ├── LockedError      5   another run holds the host's lock
    │   └── LostLockError    5   this run lost its lock and makes no more changes
    ├── HostsError               failures on several hosts; has each error and their highest exit code
    ├── WaitError            4   a condition was not met in time
    ├── SecretsError         1   the state directory or a key in it is unusable
    └── LabError             1   a failure in the lab (meshctl/lab/errors.py)

Exceptions from libraries are translated where they arise: asyncssh errors in `host/dial.py` and `host/channel.py`,
pydantic and PyYAML errors in `topology/loader.py`, and local file errors in `state.py`. An error that only one module
raises is defined in that module as a subclass (`PlanError`, `HostsUnreachableError`).
"""

import re
from collections.abc import Sequence


class MeshctlError(Exception):
    """The base class of errors that are shown to the operator.

    `message` describes the fault, including the expected and the actual state. `advice` describes what to do next, and
    may be empty if the message makes that clear.
    """

    exit_code: int = 1

    def __init__(self, message: str, *, advice: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.advice = advice


class UsageError(MeshctlError):
    """The command line is invalid."""


class HostError(MeshctlError):
    """Something went wrong on one host."""

    def __init__(self, host: str, message: str, *, advice: str = "") -> None:
        super().__init__(message, advice=advice)
        self.host = host

    def __str__(self) -> str:
        return f"{self.host}: {self.message}"


class ConnectError(HostError):
    """The host does not answer on its management address."""


class LoginStalledError(ConnectError):
    """The host accepts connections, but does not finish the login."""


class HostKeyError(ConnectError):
    """The host's SSH key is unknown or differs from the recorded key. The connection is not retried."""


class AuthError(ConnectError):
    """The host rejects the login, or sudo requires a password. The connection is not retried."""


class ConnectionLost(HostError):  # noqa: N818  (the customary name)
    """The connection was lost while a command was running, so the command may or may not have finished."""


def shown(argv: Sequence[str]) -> str:
    r"""Format a command on one line, shortening multi-line arguments such as scripts to their first line.

    >>> shown(["sh", "-c", "set -eu\nrm $1", "sh", "a"])
    'sh -c set -eu … sh a'
    """
    lines = [word.strip().splitlines() for word in argv]
    return " ".join(f"{line[0]} …" if len(line) > 1 else word for word, line in zip(argv, lines, strict=True))


def _quoted_command(argv: Sequence[str]) -> str:
    """Format a command in backticks for an error message, truncating it if it is long."""
    text = shown(argv)
    return f"`{text}`" if len(text) <= _LONG_COMMAND else f"`{text[:_LONG_COMMAND]} …`"


_LONG_COMMAND = 80
_SUDO_WARNINGS = re.compile(r"\A(?:(?:sudo(?:-rs)?: )?/etc/sudoers\S*:\d+:\d+: .*\n.*\n *\^~*\n)+")
_INCUS_GREETING = re.compile(r"(?m)^(If this is your first time|To start your first|Or for a virtual).*: incus .*\n+")
"""The client prints this at its first use on a host. Its advice to run `incus admin init` is wrong for a cluster."""


def without_sudo_warnings(stderr: str) -> str:
    """Remove the complaints about rules in sudoers, such as Ceph's, that sudo-rs prints before every command."""
    return _SUDO_WARNINGS.sub("", stderr)


class CommandError(HostError):
    """A command on a host exited with an unexpected status. The message starts with the command's error output."""

    def __init__(
        self, host: str, argv: Sequence[str], status: int, stderr: str, *, stdout: str = "", advice: str = ""
    ) -> None:
        self.argv = tuple(argv)
        self.status = status
        self.stderr = stderr
        self.stdout = stdout
        errors = _INCUS_GREETING.sub("", without_sudo_warnings(stderr))
        output = " / ".join((errors.strip() or stdout.strip()).splitlines()[-3:])
        outcome = f"{_quoted_command(argv)} exited with {status}"
        super().__init__(host, f"{output} ({outcome})" if output else f"{outcome} and printed nothing", advice=advice)


class CommandTimeout(HostError):  # noqa: N818  (same as above)
    """A command exceeded its timeout and was terminated."""

    def __init__(self, host: str, argv: Sequence[str], seconds: float, *, advice: str = "") -> None:
        self.argv = tuple(argv)
        self.seconds = seconds
        hangs = (
            "Try the command on that host. The service that the command contacts may be hung, or "
            "the host may be overloaded."
        )
        late = f"did not finish within {seconds:g} s" if seconds else "was not run, because no time was left"
        super().__init__(host, f"{_quoted_command(argv)} {late}", advice=advice or hangs)


class ParseError(HostError):
    """A command's output could not be parsed. The error names the command and, if known, the program's version."""

    def __init__(self, host: str, argv: Sequence[str], expected: str, seen: str, version: str = "") -> None:
        self.argv = tuple(argv)
        self._details = expected, seen[:200]
        super().__init__(
            host,
            f"{_quoted_command(argv)} should print {expected}, but printed {seen[:200]!r}"
            + (version and f" ({version})"),
            advice="Run the command on that host; if its output looks right, please report this bug.",
        )

    def of(self, version: str) -> "ParseError":
        """Return a copy of this error that includes the program's version."""
        return ParseError(self.host, self.argv, *self._details, version)


class RefusedError(HostError):
    """Continuing would destroy something that meshctl did not create."""

    exit_code = 6


class FormerSelfError(RefusedError):
    """The machine that previously had this node's name is still a cluster member. `meshctl replace` removes it."""


class OvertakenError(RefusedError):
    """Another run has changed the cluster since the operator confirmed this one, so the question must be repeated."""


class StandaloneIncusError(RefusedError):
    """The first host has a standalone Incus in use, which can become the first member if the operator agrees."""


class RolledBackError(HostError):
    """A network change on a host was rolled back. `seen` has one line for each affected file and address."""

    exit_code = 4

    def __init__(self, host: str, why: str, restored: Sequence[str], *, advice: str = "") -> None:
        self.seen = "\n".join(restored)
        files = [line.split()[1].rstrip(",") for line in restored if line.startswith(("removed /", "restored /"))]
        what = f"files reverted: {', '.join(files)}" if files else "no files had changed"
        super().__init__(host, f"the network change was rolled back: {why}; {what}", advice=advice)


class LockedError(HostError):
    """Another run holds the host's lock."""

    exit_code = 5


class LostLockError(HostError):
    """This run no longer holds the host's lock, so the requested change was not applied."""

    exit_code = 5


class HostsError(MeshctlError):
    """Several hosts failed at the same time. `errors` has one error for each host.

    If several errors have similar advice, only the advice of the first error is shown.
    """

    def __init__(self, errors: Sequence[MeshctlError], headline: str = "") -> None:
        self.errors = tuple(errors)
        self.headline = headline
        self.exit_code = max((error.exit_code for error in errors), default=self.exit_code)
        lines = [headline, *(f"  {error}" for error in errors)] if headline else map(str, errors)
        alike = {(type(error), error.advice[:30]): error.advice for error in reversed(errors) if error.advice}
        super().__init__("\n".join(lines), advice="\n".join(reversed(alike.values())))


def single(error: MeshctlError) -> tuple[MeshctlError, ...]:
    """Return the individual errors of a HostsError, or a tuple with just the given error."""
    return error.errors if isinstance(error, HostsError) else (error,)


class WaitError(MeshctlError):
    """A condition was not met before the timeout."""

    exit_code = 4

    def __init__(self, what: str, seconds: float, seen: str = "", *, advice: str = "") -> None:
        self.what = what
        self.seconds = seconds
        self.seen = seen
        tail = f"; last seen: {seen}" if seen else ""
        super().__init__(f"waited {seconds:g} s for {what}{tail}", advice=advice)


class SecretsError(MeshctlError):
    """The state directory, or a key or certificate in it, cannot be used."""
