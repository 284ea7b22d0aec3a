"""Reboots: which hosts need one, and one from outside: the command, host down, host back with another boot id."""

from contextlib import suppress

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout, ConnectError, ConnectionLost, HostKeyError
from meshctl.host.base import Host
from meshctl.operations.operation import Lease, Machine
from meshctl.topology import Node

SHUTDOWN = 300.0
"""Seconds from the command until the host is down: services that don't stop are killed after 90 (systemd's default)."""

BOOT = 900.0
"""Seconds until it must be back. Servers with much memory and many controllers take ten minutes before they boot."""

BOOT_ID = ("cat", "/proc/sys/kernel/random/boot_id")
"""Another one at every boot; systemd-nspawn gives each container its own, so it is right in a lab as well."""

# One reason a line. The newest kernel is the last of the installed images by version; containers have none.
# A mapped library that was replaced is listed as deleted (proc(5)); memfds and files below /tmp are no libraries.
# Processes of containers have another PID namespace. Sandboxed daemons have only another mount namespace.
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
    """With the reasons: the system says so, a newer kernel is installed, libraries were replaced under daemons."""

    async def reasons(_node: Node, host: Host) -> tuple[str, ...]:
        lines = (await host.query(["sh", "-c", REASONS])).stdout.splitlines()
        return tuple(line.strip() for line in lines if line.strip())

    return {name: why for name, why in (await cluster.each(reasons)).items() if why}


async def reboot(host: Host, machine: Machine, lease: Lease) -> None:
    """Reboot a host and wait until it is back, with the cluster's lock held on the others all the time.

    Raises WaitError when the host doesn't go, or doesn't come back.
    """
    async with lease.maintenance(host.name):
        before = (await host.query(BOOT_ID)).stdout
        with suppress(ConnectionLost):  # it may be down before it answers
            await host.run(["systemctl", "reboot"], reason="it is drained")
        await host.until("the shutdown", lambda: _there(machine), timeout=SHUTDOWN)
        await host.until("the boot", lambda: _away(machine, before), timeout=BOOT, rest=0)


async def _there(machine: Machine) -> str:
    return "its SSH connection is still up" if machine.connected else ""


async def _away(machine: Machine, before: str) -> str:
    """HostKeyError goes up at once; everything else may be a host that is still booting."""
    try:
        await machine.reconnect()
        now = (await machine.query(BOOT_ID)).stdout
    except HostKeyError:
        raise
    except (ConnectError, ConnectionLost, CommandError, CommandTimeout) as error:
        return error.message
    return "" if now != before else "it answers, but has not rebooted yet"
