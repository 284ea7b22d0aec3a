"""Shell quoting for remote commands. This is the only module that turns arguments into shell text.

sshd passes a command to the user's login shell, which may be csh or fish with different quoting rules. meshctl
therefore always sends the same line, which starts a POSIX shell that reads the real command from stdin.
"""

import math
import shlex
from collections.abc import Sequence

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""The search path for remote commands. The default of sshd omits the sbin directories for non-root users."""

ENVIRONMENT = (f"PATH={PATH}", "LC_ALL=C", "SYSTEMD_BUS_TIMEOUT=1h")
"""The environment of remote commands.

LC_ALL=C prevents localised output, which meshctl could not parse. SYSTEMD_BUS_TIMEOUT stops systemctl from giving up on
a busy systemd after the default 25 s (sd_bus_set_method_call_timeout(3)). meshctl applies its own timeout to each
command instead.
"""

ONE_COMMAND = "/bin/sh -c 'IFS= read -r line; eval \"$line\"'"
"""The shell command that reads a command from the first line of stdin and runs it with the rest of stdin as input.

This works because POSIX `read` consumes non-seekable input one byte at a time.
"""

SUDO = ("sudo", "-n", "--")
"""The prefix for non-interactive sudo. A host that requires a password is rejected when meshctl connects."""

NEWLINE = 'n=$(printf "\\012_"); n=${n%_}; '
"""Shell code that sets $n to a newline, because the command line itself cannot contain one."""


def quote(argument: str) -> str:
    """Quote an argument for a POSIX shell. Raises ValueError if it contains a NUL byte."""
    if "\0" in argument:
        raise ValueError("a command argument contains a NUL byte")
    return shlex.quote(argument)


def join(argv: Sequence[str]) -> str:
    """Quote and join a command for a POSIX shell."""
    if not argv:
        raise ValueError("the command is empty; it must contain at least the program name")
    return " ".join(quote(argument) for argument in argv)


def one_line(
    argv: Sequence[str], seconds: float | None, *, sudo: bool, before: Sequence[str] = (), slow: float = 1
) -> bytes:
    """Return the shell line that ONE_COMMAND reads to run a command as root in `/`.

    The command is terminated after `seconds` (None means no limit) and killed 5 s later. `before` is a wrapper command
    that is placed in front of both the command and its timeout. Scripts multiply their own timeouts by
    `${MESHCTL_SLOW:-1}`, which is `slow` as a whole number.
    """
    environment = (*ENVIRONMENT, f"MESHCTL_SLOW={math.ceil(slow)}") if slow > 1 else ENVIRONMENT
    limited = (*before, *(() if seconds is None else ("timeout", "-k", "5", f"{seconds:.3f}")), *argv)
    if sudo:
        body = f"cd /; exec {join((*SUDO, 'env', *environment, *limited))}"
    else:
        body = f"cd /; export {join(environment)}; exec {join(limited)}"
    if "\n" in body:
        body = NEWLINE + body.replace("\n", "'\"$n\"'")
    return body.encode(errors="surrogateescape") + b"\n"
