"""A cleanup watchdog: a command that a host runs by itself after meshctl exits for any reason.

The watchdog undoes a temporary setting, and is started before that setting is applied. It waits for the process that
holds meshctl's lock on the host (docs/explanation/locking.md). That process exits when meshctl finishes, is killed, or
stays disconnected for so long that the lock expires. The watchdog does not survive a reboot.
"""

from collections.abc import Sequence

from meshctl.host.base import Host
from meshctl.host.lockscripts import FOLDER, LIVES

_WATCH = (
    LIVES
    + r"""
pid=$1 start=$2
shift 2
while lives "$pid" "$start"; do sleep 1; done
until timeout $((60 * ${MESHCTL_SLOW:-1})) "$@"; do sleep 3; done
"""
)

_START = (
    LIVES
    + r"""
d=$1 unit=$2 watch=$3
shift 3
{ read -r _ pid start <"$d/holder"; } 2>/dev/null && lives "$pid" "$start" || {
echo "no run holds the lock of this host" >&2
exit 1
}
if systemctl --quiet is-active "$unit"; then systemctl stop "$unit"; fi
# In the arguments of a unit a dollar is written twice (systemd.service(5)), and `watch` has it so.
exec systemd-run --quiet --collect --unit="$unit" --setenv=MESHCTL_SLOW="${MESHCTL_SLOW:-1}" \
    -- sh -c "$watch" sh "$pid" "$start" "$@"
"""
)

_STOP = 'if systemctl --quiet is-active "$1"; then exec systemctl stop "$1"; fi'


def unit(name: str) -> str:
    """Return the systemd unit name of the watchdog called `name`. All versions of meshctl use the same name."""
    return f"meshctl-vigil-{name}.service"


async def start(host: Host, name: str, command: Sequence[str]) -> None:
    """Start a watchdog that runs `command` on the host after this run exits, and retries it until it succeeds.

    An older watchdog with the same name is replaced. Raises CommandError if this run does not hold the host's lock.
    """
    await host.safeguard(["sh", "-c", _START, "sh", FOLDER, unit(name), _WATCH.replace("$", "$$"), *command])


async def stop(host: Host, name: str) -> None:
    """Stop a watchdog that is no longer needed. Do nothing if it is not running."""
    await host.safeguard(["sh", "-c", _STOP, "sh", unit(name)])
