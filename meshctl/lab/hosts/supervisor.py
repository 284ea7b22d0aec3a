"""The process that supervises one lab host: `python -m meshctl.lab.hosts.supervisor LAB NODE`.

The supervisor attaches the NICs, boots the host, boots it again after a reboot, and cleans up after a shutdown. Sending
it SIGTERM simulates a power loss. This module imports little, because several supervisors start at once.
"""

import asyncio
import signal
import sys
import traceback
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import cast

from meshctl.lab import plan
from meshctl.lab.errors import LabError
from meshctl.lab.hosts import cgroups, devices, disks, qemu
from meshctl.lab.hosts.machines import boot_argv, boot_environment
from meshctl.lab.image.rootfiles import RootFiles
from meshctl.lab.locks import held_for_life
from meshctl.lab.names import paths
from meshctl.lab.network import carriers, negotiation, wiring
from meshctl.lab.network.shim import Shim
from meshctl.lab.plan import HostPlan, LabPlan

# nspawn exits with this code when the host requests a reboot that the caller must perform.
_REBOOT = 133
_RESTART_SECONDS = 1.0


async def supervise(lab: LabPlan, host: HostPlan, power: asyncio.Event) -> int:
    """Run the host until it shuts down or the `power` event is set. Return the supervisor's exit code."""
    while True:
        try:
            status = await _boot(lab, host, power)
        finally:
            await cgroups.kill(cgroups.host_cgroup(lab.name, host.name))
            await wiring.unplug(lab, host)
        if power.is_set() or status != _REBOOT:
            return 0 if power.is_set() else status


async def _boot(lab: LabPlan, host: HostPlan, power: asyncio.Event) -> int:
    """Boot the host once, wait for nspawn to exit, and return its exit code."""
    cgroup = await cgroups.create_host_cgroup(lab.name, host.name)
    devices.confine(cgroup)
    status = await (_run_qemu if host.kernel else _run_container)(lab, host, power, cgroup)
    print(f"--- nspawn of {host.name} exited with {status}", flush=True)  # noqa: T201  (the console log)
    return status


async def _run_qemu(lab: LabPlan, host: HostPlan, power: asyncio.Event, cgroup: Path) -> int:
    await wiring.plug_in(lab, host)
    process = await asyncio.create_subprocess_exec(
        *qemu.boot_argv(lab, host, cgroup), stdin=asyncio.subprocess.PIPE, env=boot_environment()
    )
    qmp = cast("asyncio.StreamWriter", process.stdin)
    qmp.write(carriers.HANDSHAKE)
    following = asyncio.create_task(_keep_running(lambda: carriers.follow(lab, host, qmp)))
    status = await _until_off(process, power, cgroup)
    following.cancel()
    await asyncio.wait({following})
    return status


async def _run_container(lab: LabPlan, host: HostPlan, power: asyncio.Event, cgroup: Path) -> int:
    at = paths(lab.name).host(host.name)
    attached = await disks.attach(at.disks, host)
    RootFiles(at.upper).write("etc/tmpfiles.d/50-lab-disks.conf", disks.tmpfiles(attached))
    await wiring.plug_in(lab, host)
    process = await asyncio.create_subprocess_exec(
        *boot_argv(lab, host, cgroup, attached), stdin=asyncio.subprocess.DEVNULL, env=boot_environment()
    )
    # Routers have no OVS. A single host has OVS but no cables.
    has_ovs = bool(host.tunnel_nics) or host == lab.hosts[0]
    tasks = []
    if lab.userspace_ovs and has_ovs:
        tasks.append(asyncio.create_task(_keep_running(lambda: Shim(lab, host).run())))
    if pc := host.pc:
        tasks.append(asyncio.create_task(_keep_running(lambda: negotiation.follow(lab, host, pc))))
    status = await _until_off(process, power, cgroup)
    for task in tasks:
        task.cancel()
        await asyncio.wait({task})
    return status


async def _until_off(process: asyncio.subprocess.Process, power: asyncio.Event, cgroup: Path) -> int:
    off = asyncio.create_task(power.wait())
    exited = asyncio.create_task(process.wait())
    await asyncio.wait({off, exited}, return_when=asyncio.FIRST_COMPLETED)
    off.cancel()
    if not exited.done():
        await cgroups.kill(cgroup)
    return await exited


async def _keep_running(task: Callable[[], Awaitable[None]]) -> None:
    """Run a task. If it raises an exception, write the exception to the host's console log and restart the task."""
    while True:
        try:
            await task()
        except Exception:  # noqa: BLE001
            traceback.print_exc()
            await asyncio.sleep(_RESTART_SECONDS)


async def _main(lab_name: str, node: str) -> int:
    lab = plan.load(paths(lab_name).plan)
    if lab is None:
        raise LabError(f"there is no lab {lab_name}")
    cgroups.enter(cgroups.supervisors_cgroup(lab_name))
    power = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, power.set)
    loop.add_signal_handler(signal.SIGHUP, lambda: None)
    return await supervise(lab, lab.host(node), power)


def main() -> int:
    """Supervise the host while holding its lock. Exit at once if a different supervisor holds the lock."""
    lab_name, node = sys.argv[1:]
    with held_for_life(paths(lab_name).host(node).lock) as acquired:
        return asyncio.run(_main(lab_name, node)) if acquired else 0


if __name__ == "__main__":
    sys.exit(main())
