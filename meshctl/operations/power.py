"""Detect which hosts need a reboot, and reboot them. A new boot ID confirms that a host has rebooted."""

from functools import partial

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout, ConnectError, ConnectionLost, HostKeyError
from meshctl.host.base import Host
from meshctl.operations.operation import Lease, Machine
from meshctl.topology import Node

SHUTDOWN = 300.0
"""The timeout for a host to shut down, in seconds. By default, systemd kills a hanging service after 90 s."""

BOOT = 900.0
"""The timeout for a host to boot, in seconds. Large servers can spend ten minutes in their firmware."""

BOOT_ID = ("cat", "/proc/sys/kernel/random/boot_id")
"""The command that prints the boot ID. The ID changes at every boot, even in the lab's systemd-nspawn containers."""

_SYSTEM_STATE = ("systemctl", "show", "--value", "--property=SystemState")

# Prints one reason per line. The newest kernel is the installed image with the highest version. Containers have none.
# A mapped library that was replaced is listed as deleted (proc(5)). memfds and files in /tmp are not libraries.
# Container processes are skipped by their PID namespace. Sandboxed daemons differ only in their mount namespace.
REASONS = r"""
if [ -e /run/reboot-required ]; then
packages=$(sort -u /run/reboot-required.pkgs 2>/dev/null | head -5 | tr '\n' ' ')
echo "the system asks for it (/run/reboot-required${packages:+: $packages})"
fi
running=$(uname -r)
newest=$(ls /boot/vmlinuz-* 2>/dev/null | sed 's|^/boot/vmlinuz-||' | sort -V | tail -n 1)
if [ -n "$newest" ] && [ "$newest" != "$running" ]; then echo "kernel $newest is installed, $running runs"; fi
stale=$(grep -lE ' /(usr/)?lib.*\.so[^ ]* \(deleted\)$' /proc/[0-9]*/maps 2>/dev/null |
while read -r maps; do [ ! "${maps%maps}ns/pid" -ef /proc/self/ns/pid ] || echo; done | wc -l)
if [ "$stale" != 0 ]; then echo "processes that use replaced libraries: $stale"; fi
"""


async def hosts_needing_reboot(cluster: Cluster) -> dict[str, tuple[str, ...]]:
    """Return the hosts that need a reboot, with the reasons.

    The reasons are /run/reboot-required, a newer installed kernel, and processes that use replaced libraries.
    """

    async def reasons(_node: Node, host: Host) -> tuple[str, ...]:
        lines = (await host.query(["sh", "-c", REASONS])).stdout.splitlines()
        return tuple(line.strip() for line in lines if line.strip())

    return {name: why for name, why in (await cluster.each(reasons)).items() if why}


async def reboot(host: Host, machine: Machine, lease: Lease) -> None:
    """Reboot a host and wait until it is back. The cluster lock stays held on the other hosts.

    Raises WaitError if the host does not shut down or does not come back.
    """
    async with lease.maintenance(host.name):
        before = await boot_id(host)
        unanswered = await _request_reboot(host)
        await host.until("the host to shut down", lambda: _why_not_down(machine), timeout=SHUTDOWN)
        booting = partial(_why_not_rebooted, machine, before, unanswered)
        await host.until("the host to boot", booting, timeout=BOOT, rest=0)


async def boot_id(host: Host) -> str:
    """Return the ID that changes at every boot of the host."""
    return (await host.query(BOOT_ID)).stdout


async def _request_reboot(host: Host) -> ConnectionLost | None:
    """Ask a host to reboot. Return the error if no answer came, which also happens if the host goes down at once."""
    try:
        await host.run(["systemctl", "reboot"], reason="the host is drained")
    except ConnectionLost as error:
        return error
    return None


async def _why_not_down(machine: Machine) -> str:
    return "its SSH connection is still up" if machine.connected else ""


async def _why_not_rebooted(machine: Machine, before: str, unanswered: ConnectionLost | None) -> str:
    """Return why the host has not finished rebooting, or "" if it has a new boot id.

    HostKeyError is raised at once. Any other connection error may mean that the host is still booting. The error
    `unanswered` is raised if the host is not shutting down, because the request has then never arrived.
    """
    try:
        await machine.reconnect()
        if (await machine.query(BOOT_ID)).stdout != before:
            return ""
        state = (await machine.query(_SYSTEM_STATE)).stdout.strip() if unanswered else ""
    except HostKeyError:
        raise
    except (ConnectError, ConnectionLost, CommandError, CommandTimeout) as error:
        return error.message
    if unanswered and state != "stopping":
        raise unanswered
    return "the host responds, but has not rebooted yet"
