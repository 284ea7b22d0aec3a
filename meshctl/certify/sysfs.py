"""Change settings in /sys for a measurement. A cleanup watchdog restores them if meshctl is killed or disconnected."""

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from itertools import chain

from meshctl.host.base import Host
from meshctl.services.systemd import watchdog

# The pattern is left unquoted so that the shell expands it. In a container, /sys is read-only.
_READ = """for pattern; do
    for file in $pattern; do
        if [ -w "$file" ] && value=$(cat "$file" 2>/dev/null); then echo "$file $value"; fi
    done
done"""

# A device may accept a value without applying it, so each value is read again. The files of a removed device are gone.
_WRITE = """status=0
while [ $# -gt 0 ]; do
    if [ -e "$1" ] && [ "$(cat "$1")" != "$2" ]; then
        echo "$2" >"$1"
        [ "$(cat "$1")" = "$2" ] || { echo "$1 does not accept the value $2" >&2; status=1; }
    fi
    shift 2
done
exit $status"""


async def read_settings(host: Host, patterns: Sequence[str]) -> dict[str, str]:
    """Return the value of each writable file that matches one of the shell patterns, in the order of the patterns."""
    result = await host.query(["sh", "-c", _READ, "read-sysfs", *patterns])
    lines = (line.partition(" ") for line in result.stdout.splitlines())
    return {path: value for path, _, value in lines}


@asynccontextmanager
async def changed(
    host: Host, name: str, values: Mapping[str, str], *, original: Mapping[str, str]
) -> AsyncIterator[None]:
    """Write the values, and afterwards restore the `original` ones in their order. The run must hold the host's lock.

    `name` is the name of the watchdog, which keeps trying if the restoration fails. Raises CommandError if the host
    does not accept a value.
    """
    await watchdog.start(host, name, _command(_WRITE.replace("$", "$$"), original))
    try:
        await host.run(_command(_WRITE, values), reason="certify compares the speed with another setting")
        yield
    finally:
        await host.run(_command(_WRITE, original), reason="certify restores the host's own setting")
        await watchdog.stop(host, name)


def _command(script: str, values: Mapping[str, str]) -> list[str]:
    return ["sh", "-c", script, "write-sysfs", *chain.from_iterable(values.items())]
