"""The `Host` interface, through which all access to a machine passes.

`query` runs read-only commands, `run` runs commands that may change the host, and `put` writes files. Commands are argv
lists, which only `quoting.py` turns into shell text. Every `run` and every file that `put` writes counts as a change,
and nothing else does.
"""

from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field

from meshctl.errors import CommandError, HostError, shown
from meshctl.host.wait import REST, until

QUERY_TIMEOUT = 20.0
"""The default timeout in seconds for a read-only command."""

RUN_TIMEOUT = 60.0
"""The default timeout in seconds for a command that changes a host. SshHost uses `timeouts.command` instead."""


STREAM_SILENCE = 6 * 3600.0
"""The idle timeout of a stream in seconds. It is long because a command may list or unpack millions of files."""


@dataclass(frozen=True, slots=True)
class Result:
    """The exit status and output of a command. Output is decoded as UTF-8, with invalid bytes replaced."""

    argv: tuple[str, ...]
    status: int
    stdout: str
    stderr: str

    @property
    def ok(self) -> bool:
        """Whether the command exited with status 0."""
        return self.status == 0


@dataclass(frozen=True, slots=True)
class File:
    """The desired content, mode and ownership of a file. `secret` content never appears in plans, logs or errors."""

    content: bytes = field(repr=False)
    mode: int = 0o644
    owner: str = "root"
    group: str = "root"
    secret: bool = False


Files = Mapping[str, File]
"""A mapping from absolute paths to the desired files."""


class Action(str):
    """A reason that is worded as the change itself, such as "install chrony". `plan` shows it without the command."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class HostChange:
    """An applied or planned change on a host: a written file, a service action or another command."""

    host: str
    kind: str
    """The type of change: `file`, `service` or `command`."""
    target: str
    """The file's path, or the command line (which never holds a secret)."""
    reason: str
    diff: str = ""
    """The unified diff of a file change that is planned but not applied."""


Record = Callable[[HostChange], None]

# These systemctl subcommands do not act on a unit.
_WHOLE_HOST = frozenset({"daemon-reload", "daemon-reexec", "reboot", "poweroff"})


def kind_of(argv: Sequence[str]) -> str:
    """Classify a command as `service` if it is a systemctl action on units, and as `command` otherwise."""
    return "service" if argv[0] == "systemctl" and not _WHOLE_HOST & set(argv) else "command"


class Host(ABC):
    """A machine on which meshctl runs commands and writes files.

    The implementations are the SSH host, the dry-run host, the fake host for tests, and the executor's wrappers.
    """

    name: str
    via: str = ""
    """The neighbour through which the host is reached, if its management address does not answer."""

    @abstractmethod
    async def query(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = QUERY_TIMEOUT,  # noqa: ASYNC109  (it is also enforced on the host, by coreutils' timeout)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Run a read-only command.

        Raises CommandError if the exit status is not in `ok` (None accepts any status, and 127 means "command not
        found"), CommandTimeout after `timeout` seconds, and ConnectionLost if the connection drops. Concurrent queries
        are sent in one batch, so use `asyncio.gather` for independent queries.
        """

    @abstractmethod
    async def run(
        self,
        argv: Sequence[str],
        *,
        reason: str,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (same)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Run a command that may change the host.

        `reason` explains the change to the operator, for example "OSPF hello differs". Pass secrets through `stdin`,
        never through `argv`. Raises the same errors as `query`.
        """

    @abstractmethod
    async def safeguard(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (same)
        fresh: float | None = None,
    ) -> Result | None:
        """Run an auxiliary command, such as arming a rollback timer, without reporting it as a change.

        A command that sets up such a safety measure must leave nothing behind once the measure is removed. This method
        is also used to store copies of the operator's files in the cluster (see `services/ceph/__init__.py`).

        `fresh` is a connection timeout in seconds. If it is set, the command runs over a new connection, which proves
        that the host is still reachable. Returns None in a dry run. Raises the same errors as `run` and `connect`.
        """

    @abstractmethod
    async def put(self, files: Files) -> frozenset[str]:
        """Write the files whose content, mode or ownership differs, and return their paths.

        A managed file that differs only in comments is not rewritten (see `managed.py`). Each file is replaced
        atomically, and missing directories are created. All files are sent in one stream. Files in the same directory
        are replaced in the given order.
        """

    @abstractmethod
    async def differing(self, files: Files) -> frozenset[str]:
        """Return the paths that `put` would write, without changing anything."""

    async def receive(self, argv: Sequence[str]) -> AsyncGenerator[bytes, None]:
        """Stream the output of a command that changes nothing except caches.

        Raises the same errors as `query`, after the last chunk. Closing the generator terminates the command.
        """
        yield (await self.query(argv, timeout=STREAM_SILENCE)).stdout.encode()

    async def send(self, argv: Sequence[str], chunks: AsyncIterator[bytes], *, reason: str) -> None:
        """Run a command like `run`, streaming `chunks` to its standard input.

        If `chunks` raises an exception, the command sees a premature end of file.
        """
        await self.run(argv, reason=reason, stdin=b"".join([one async for one in chunks]), timeout=STREAM_SILENCE)

    def converse(self, argv: Sequence[str], requests: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
        """Yield the output of a command as it arrives, while the command reads `requests`.

        The command may outlast the cluster lock, and must exit at the end of its input. Raises as `receive` does.
        """
        raise HostError(self.name, f"`{shown(argv)}` is not allowed in a read-only step")

    async def read(self, path: str) -> str | None:
        """Return the text of a file, or None if the file does not exist."""
        result = await self.query(["cat", "--", path], ok=(0, 1))
        if result.status == 0:
            return result.stdout
        if "No such file" in result.stderr:
            return None
        raise CommandError(self.name, result.argv, result.status, result.stderr)

    slow: float = 1.0
    """The factor by which all timeouts on this host are multiplied (`timeouts.slow`)."""

    def patience(self, seconds: int) -> str:
        """Scale a timeout by `timeouts.slow` and format it as whole seconds, for use as a command argument."""
        return str(round(seconds * self.slow))

    shortest_wait: float = 0.0
    """The seconds that every query of a health check gets at least, which grow with `--timeout`."""

    def reply_timeout(self, seconds: int) -> str:
        """Return the timeout for a program that queries a daemon. Unlike `patience`, it grows with `--timeout`."""
        return str(round(max(seconds * self.slow, self.shortest_wait)))

    async def until(
        self,
        what: str,
        probe: Callable[[], Awaitable[str]],
        *,
        timeout: float,  # noqa: ASYNC109  (a deadline that the error names)
        every: float = 0.2,
        rest: float = REST,
    ) -> None:
        """Poll until `probe` returns an empty string, or raise WaitError at the timeout.

        While the condition is not met, `probe` returns a description of the current state.
        """
        await until(f"{what} on {self.name}", probe, timeout=timeout * self.slow, every=every, rest=rest)


def text(content: str, *, mode: int = 0o644, owner: str = "root", group: str = "root", secret: bool = False) -> File:
    """Return a File with the given text encoded as UTF-8."""
    return File(content.encode(), mode, owner, group, secret)
