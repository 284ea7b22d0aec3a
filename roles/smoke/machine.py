"""Test that an empty virtual machine with its disk on Ceph boots into its firmware and migrates live."""

import asyncio
import re
from dataclasses import dataclass

from meshctl.agent.instances import moving
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import virtualization
from meshctl.services.slow_hosts import NO_MIGRATION, timers

from .plan import PROJECT, UNHEALED

NAME = "smoke-vm"

START = 180.0
"""The timeout in seconds for each step of the virtual machine test: creation, start, firmware boot and migration."""

ATTEMPTS = 4
"""The number of attempts to create the virtual machine or delete the project when `rbd` times out."""

_FIRMWARE = re.compile("BdsDxe|Start PXE")
"""The console output of the UEFI firmware as it searches for a boot device. It may try PXE first, for minutes."""
_OPTIONS = (
    *("-c", "limits.memory=256MiB", "-c", f"{virtualization.STATEFUL}=true", "-c", "security.secureboot=false"),
    *("-d", "root,size=32MiB", *UNHEALED),
)
_IN_PROJECT = ("--project", PROJECT, NAME)
_OFF = "To run only containers, set `incus: {virtual_machines: false}` in the topology."
_NOT_MOVED = (
    f"live migration was not tested, because timeouts.slow is {NO_MIGRATION} or more. Incus gives a migration 10 s to "
    "begin. If that is too short, `incus config set NAME cluster.evacuate=migrate` lets maintenance restart a "
    "virtual machine instead"
)


@dataclass(frozen=True, slots=True)
class Route:
    """The host on which the test VM starts, and the host to which it migrates (empty if there is none)."""

    source: str
    target: str = ""

    def __str__(self) -> str:
        return f"{self.source} {self.target}".strip()


async def choose_route(cluster: Cluster) -> Route | None:
    """Choose the source and target hosts for the test VM, or return None if no host can run virtual machines.

    Both hosts must have the same CPU vendor and number of threads. If there is no such pair, only a source is chosen.
    """
    if not cluster.topology.incus.virtual_machines:
        return None
    nodes = cluster.topology.instance_hosts
    able, support = await asyncio.gather(
        cluster.each(lambda _node, host: incusapi.read(host, "/1.0", virtualization.incus_runs_vms), nodes),
        cluster.each(lambda _node, host: virtualization.read_support(host), nodes),
    )
    names = [name for name in reversed(able) if able[name]]  # The first host is the busiest, so it comes last.
    cpus = {name: (support[name].vendor, support[name].threads) for name in names}
    pairs = (Route(a, b) for a in names for b in names if a != b and cpus[a] == cpus[b])
    alone = Route(names[0]) if names else None
    return next(pairs, alone) if timers(cluster.topology).smoke_moves else alone


async def boot(cluster: Cluster, route: Route, pool: str) -> None:
    """Start the test VM and wait for its firmware.

    Raise HostError or WaitError on failure. The virtual machine is then kept for inspection until the next run.
    """
    host, incus = cluster.hosts[route.source], cluster.topology.incus
    await _launch(host, ("--target", route.source, "-s", pool, "-n", incus.network))

    async def firmware_missing() -> str:
        if await _status(host) == "STOPPED":
            advice = f"On that host, run: incus info --show-log {' '.join(_IN_PROJECT)}; journalctl -k -g qemu. {_OFF}"
            raise HostError(host.name, f"{NAME} stopped before its firmware had started", advice=advice)
        console = await host.query(["incus", "console", "--show-log", *_IN_PROJECT], ok=(0, 1))
        return (
            "" if _FIRMWARE.search(console.stdout) else console.stderr.strip() or "the console shows no firmware output"
        )

    await host.until(f"the firmware of {NAME}", firmware_missing, timeout=START, every=0.5)


async def migrate(cluster: Cluster, route: Route, pool: str) -> None:
    """Migrate the running test VM live if possible. Raise HostError on failure."""
    if not timers(cluster.topology).smoke_moves:
        cluster.note(_NOT_MOVED)
    elif route.target and pool == cluster.topology.incus.remote_pool:
        source = cluster.hosts[route.source]
        await _incus(source, "test that virtual machines migrate live", "move", "--target", route.target)
        await _check_arrival(cluster.hosts[route.target])


async def _launch(host: Host, place: tuple[str, ...]) -> None:
    """Create and start the virtual machine, and retry if the Incus time limit for `rbd` expires."""
    for remaining in reversed(range(ATTEMPTS)):
        try:
            await _incus(
                host, "create the smoke test's virtual machine", "create", "--empty", "--vm", *place, *_OPTIONS
            )
            await _incus(host, "test that virtual machines start", "start")
        except HostError as error:
            if not remaining or not incusapi.RBD_TIMED_OUT.search(str(error)):
                raise
            await _delete(host, "the virtual machine did not start because rbd timed out")
        else:
            return


async def _check_arrival(host: Host) -> None:
    """Check that the test VM runs on the target host and was migrated live rather than restarted.

    QEMU has the option -incoming only if it has received a running guest.
    """
    argv = ["pgrep", "-f", f"^[^ ]*qemu-system[^ ]* .*-name {NAME} .*/{PROJECT}_{NAME}/.* -incoming "]
    status = await _status(host)
    if not (await host.query(argv, ok=(0, 1))).ok or status != "RUNNING":
        advice = f"On that host, run: incus info --show-log {' '.join(_IN_PROJECT)}. {_OFF}"
        raise HostError(host.name, f"{NAME} was not migrated live to this host; its status is {status}", advice=advice)


async def _status(host: Host) -> str:
    return (await host.query(["incus", "list", "--format=csv", "--columns=s", *_IN_PROJECT])).stdout.strip()


async def discard(cluster: Cluster, route: Route, reason: str) -> None:
    """Delete the test VM if it exists.

    The command runs on the host where the VM should be at the end of the test. On any other host, `incus delete` hangs
    if that host misses the completion event, which can happen on a busy cluster.
    """
    await _delete(cluster.hosts[route.target or route.source], reason)


async def _delete(host: Host, reason: str) -> None:
    await host.run(["incus", "delete", "-q", "--force", *_IN_PROJECT], reason=reason, timeout=START, ok=None)


async def _incus(host: Host, reason: str, verb: str, *options: str) -> None:
    try:
        await host.run(["incus", verb, "-q", *_IN_PROJECT, *options], reason=reason, timeout=START)
    except CommandError as error:
        message = moving.brief(error.stderr)[-400:]
        show_log = f"incus info --show-log {' '.join(_IN_PROJECT)}"
        advice = f"On that host, run: {show_log}; journalctl -u meshctl-instances. {_OFF}"
        raise HostError(host.name, f"`incus {verb}` of a virtual machine failed: {message}", advice=advice) from error
