"""Starting and stopping whole labs and single hosts."""

import asyncio
import shutil
import socket
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import TYPE_CHECKING

from meshctl.lab import capabilities, kernel_features, kernels, pcs, plan, releases, requirements, sockets
from meshctl.lab.errors import LabError
from meshctl.lab.hosts import cgroups, disks, machines, qemu, seed
from meshctl.lab.image import build, guest
from meshctl.lab.image.recipe import KERNEL, PC, WITHOUT_INCUS
from meshctl.lab.locks import locked
from meshctl.lab.names import NETNS, LabPaths, check_lab_name, host_namespace, lab_lock, namespaces_of, paths
from meshctl.lab.network import wiring
from meshctl.lab.network.netns import acall_in
from meshctl.lab.plan import HostPlan, LabPlan, PcPlan
from meshctl.lab.proc import run, wait_until
from meshctl.lab.threads import with_threads

if TYPE_CHECKING:
    from meshctl.topology import Topology

BOOT_SECONDS = 600

ON_THIS_MACHINE = (
    "this machine's kernel will load the modules that the hosts use (Open vSwitch, Geneve, netfilter, …) and keep them "
    "until the next boot; this machine's disks, networks and settings are not changed"
)
LIMITS = "some features cannot be tested on this machine"
BUSY_SECONDS = 120

Progress = Callable[[str], None]


def _silent(_: str) -> None:
    """Discard a progress message."""


async def up(
    topology: "Topology",
    *,
    name: str | None = None,
    image_name: str = "full",
    release: Sequence[str] = (),
    backports: bool | None = None,
    kernel: Collection[str] = (),
    threads: Sequence[str] = (),
    pc: PcPlan | None = None,
    disk_size: int = plan.DISK_SIZE,
    progress: Progress = _silent,
) -> LabPlan:
    """Boot the topology as a lab, and wait until sshd responds on every host.

    If the lab exists, only its powered-off hosts are started. The name defaults to the cluster's name. The `releases`
    module interprets `release` and `backports`. The hosts in `kernel` boot their own kernel, as do those that already
    have one. `threads` limits the CPUs of hosts. With `pc`, the hosts are newly installed PCs, which have their own
    image. Raise LabError if a lab of that name has different hosts.
    """
    requirements.check()
    if capabilities.loads_modules():
        progress(ON_THIS_MACHINE)
    if pc:
        image_name = PC
    if image_name in {"bare", PC} and topology.uplink and topology.uplink.bgp:
        raise LabError(
            f"the provider's routers need FRR, which the image {image_name!r} lacks",
            advice="Omit --pc." if pc else "Use --image full.",
        )
    lab_name = check_lab_name(name or topology.cluster)
    await asyncio.to_thread(kernel_features.check)
    stored = plan.load(paths(lab_name).plan)
    now = {host.name: host.release for host in stored.hosts} if stored else {}
    if image_name in WITHOUT_INCUS and backports is None and not now:
        backports = False  # These images offer both series, and `bootstrap` chooses.
    chosen = now | releases.choose_releases(
        [node.name for node in topology.nodes],
        release,
        backports=backports,
        now=now,
        incus_series=topology.incus_series,
    )
    if pc:
        pcs.check(topology, chosen)
    if image_name == "full" and (topology.monitoring or topology.ups or topology.floating or topology.incus.domain):
        image_name = "monitored"
    with_kernel = {*kernel, *(host.name for host in (stored.hosts if stored else ()) if host.kernel)}
    kernels.check(with_kernel, {node.name: chosen[node.name] for node in topology.nodes}, image_name)
    of_containers = dict.fromkeys(key for host, key in chosen.items() if host not in with_kernel) or chosen.values()
    images = {key: await build.ensure(image_name, progress, key) for key in of_containers}
    own_images = {chosen[host]: await build.ensure(KERNEL, progress, chosen[host]) for host in sorted(with_kernel)}
    await guest.ensure(progress)
    image = (image_name, next(iter(images.values())))
    shim = not capabilities.kernel_has_ovs()
    wanted = plan.from_topology(topology, lab_name, image, userspace_ovs=shim, disk_size=disk_size)
    if pc:
        wanted = pcs.with_pcs(wanted, topology, pc)
    wanted = with_threads(wanted.with_releases(chosen, own_images | images), threads, stored)
    for host in with_kernel:
        wanted = wanted.with_kernels([host], own_images[chosen[host]])
    async with locked(lab_lock(lab_name), f"lab {lab_name}", BUSY_SECONDS):
        lab = await _prepare(wanted)
        await wiring.build(lab)
        progress(f"booting {len(lab.hosts)} hosts")
        await start(lab, lab.hosts)
    progress(f"{LIMITS}: {'; '.join(await capabilities.missing_features())}")
    return lab


async def _prepare(lab: LabPlan) -> LabPlan:
    """Create the lab's directory with its plan, keys and host files, or check that an existing lab matches the plan."""
    stored = plan.load(paths(lab.name).plan)
    if stored is None:
        await _clear(lab.name)
        await _create_lab_files(lab)
        return lab
    if not stored.same_as(lab):
        raise LabError(
            f"lab {lab.name} already exists with a different topology, image, release, kernel, CPU or delay",
            advice=f"Remove lab {lab.name} with `meshctl lab down`, or choose a different name with --lab=NAME.",
        )
    return stored


async def _create_lab_files(lab: LabPlan) -> None:
    at = paths(lab.name)
    at.base.mkdir(parents=True)
    at.base.chmod(0o700)
    at.state.mkdir(mode=0o700)
    await seed.keygen(at.ssh_key, f"lab {lab.name}")
    public = at.ssh_key.with_suffix(".pub").read_text()
    lines = await asyncio.gather(*(_prepare_host(lab, host, at, public) for host in lab.hosts))
    at.known_hosts.write_text("".join(lines))
    # Write the plan last, because a lab without one is treated as incomplete and removed.
    at.plan.write_text(lab.to_json())


async def _prepare_host(lab: LabPlan, host: HostPlan, at: LabPaths, public: str) -> str:
    here = at.host(host.name)
    for directory in (here.upper, here.work, here.root, here.disks):
        directory.mkdir(parents=True, exist_ok=True)
    known_host = await seed.seed(lab, host, here.upper, public)
    if host.kernel:
        await qemu.install(lab, host)
    return known_host


async def start(lab: LabPlan, hosts: Iterable[HostPlan]) -> None:
    """Power on the hosts that are off, and wait for sshd on each. The caller must hold the lab's lock."""
    hosts = list(hosts)
    off = [host for host in hosts if machines.supervisor(lab.name, host.name) is None]
    await asyncio.to_thread(requirements.check_limits, len(off))
    try:
        async with asyncio.TaskGroup() as group:
            for host in hosts:
                group.create_task(_start_one(lab, host))
    except* LabError as group_of_errors:
        errors = group_of_errors.exceptions
    else:
        return
    raise errors[0]  # The other errors rarely add information.


async def _start_one(lab: LabPlan, host: HostPlan) -> None:
    await machines.start(lab, host)
    console = paths(lab.name).host(host.name).console

    async def answers() -> bool:
        if machines.supervisor(lab.name, host.name) is None:
            last = " / ".join(machines.console_tail(console))
            raise LabError(
                f"host {host.name} of lab {lab.name} stopped while booting: {last}", advice=f"See {console}."
            )
        try:
            (await sockets.connect(lab.name, host.management.split("/")[0], lab.ssh_port, 1)).close()
        except (OSError, LabError):  # The host is not up yet. `wait_until` enforces the timeout.
            return False
        return True

    async def has_nics() -> bool:
        seen = await acall_in(host_namespace(lab.name, host.name), socket.if_nameindex)
        return {nic.name for nic in host.nics} <= {name for _, name in seen}

    # Use two separate waits, because sshd temporarily rejects clients that keep connecting without logging in.
    await wait_until(f"sshd on {host.name}", BOOT_SECONDS, answers, advice=f"See {console}.")
    if not host.kernel:  # QEMU has all NICs from its start.
        await wait_until(f"the NICs of {host.name}", BOOT_SECONDS, has_nics, advice=f"See {console}.")


def existing_plan(name: str) -> LabPlan:
    """Return the plan of an existing lab. Raise LabError if the lab does not exist."""
    found = plan.load(paths(name).plan)
    if found is None:
        raise LabError(f"there is no lab {name}", advice="Create the lab with `meshctl lab up TOPOLOGY`.")
    return found


async def power_on(name: str, node: str) -> None:
    """Switch one host on, and wait for its sshd. Cables that were cut stay cut."""
    lab = existing_plan(name)
    async with locked(lab_lock(name), f"lab {name}", BUSY_SECONDS):
        await start(lab, [lab.host(node)])


async def power_off(name: str, node: str) -> None:
    """Power off one host abruptly, as in a power failure."""
    lab = existing_plan(name)
    async with locked(lab_lock(name), f"lab {name}", BUSY_SECONDS):
        # Unplug first. The kernel closes the TCP connections of killed processes, but a dead host would not.
        await wiring.unplug(lab, lab.host(node))
        await machines.power_off(lab, lab.host(node))


async def renew(name: str, node: str, release: str = "", *, progress: Progress = _silent) -> None:
    """Replace a host with a newly installed machine that has empty disks, a new machine ID and a new SSH key.

    The machine has the same NICs and MAC addresses, and the same release unless `release` is given. It is connected and
    powered on. Snapshots are not changed.
    """
    lab = existing_plan(name)
    at = paths(name)
    if release:
        now = {host.name: host.release for host in lab.hosts}
        chosen = releases.choose_releases(now, [f"{node}={release}"], now=now)[node]
        if lab.host(node).kernel:
            kernels.check([node], {node: chosen}, lab.image_name)
        else:
            lab = lab.with_host(node, chosen, await build.ensure(lab.image_name, progress, chosen))
    host = lab.host(node)
    async with locked(lab_lock(name), f"lab {name}", BUSY_SECONDS):
        await machines.power_off(lab, host)
        await wiring.unplug(lab, host)
        here = at.host(node)
        await disks.detach_all(here.base)
        for directory in (here.upper, here.work, here.disks):
            await asyncio.to_thread(shutil.rmtree, directory)
        at.plan.write_text(lab.to_json())
        await _prepare_host(lab, host, at, at.ssh_key.with_suffix(".pub").read_text())
        at.known_hosts.write_text("".join(seed.known_host(lab, one, at.host(one.name).upper) for one in lab.hosts))
        await start(lab, [host])


async def down(name: str) -> bool:
    """Remove the lab completely, even after a crash. Return False if there was nothing to remove."""
    check_lab_name(name)
    async with locked(lab_lock(name), f"lab {name}", BUSY_SECONDS):
        found = paths(name).base.exists() or bool(namespaces_of(name)) or cgroups.lab_cgroup(name).exists()
        await _clear(name)
        lab_lock(name).unlink(missing_ok=True)
    return found


async def _clear(name: str) -> None:
    """Remove all resources of the lab without using its plan, because the plan or parts of the lab may be missing."""
    at = paths(name)
    nodes = [p.name for p in at.nodes.iterdir()] if at.nodes.is_dir() else []
    await asyncio.gather(*(machines.stop_supervisor(name, node) for node in nodes))
    await cgroups.kill(cgroups.supervisors_cgroup(name))  # Also stop supervisors whose lock file was deleted.
    await cgroups.remove(cgroups.lab_cgroup(name))
    await _clear_namespaces(name)
    await disks.detach_all(at.base)
    if at.base.exists():
        await asyncio.to_thread(shutil.rmtree, at.base)


async def _clear_namespaces(name: str) -> None:
    """Delete the lab's network namespaces. The main namespace is deleted first, which unplugs all hosts at once."""
    for namespace in namespaces_of(name):
        await run(["ip", "netns", "delete", namespace])

    async def gone() -> bool:
        return not namespaces_of(name)

    await wait_until(f"the namespaces of lab {name} in {NETNS} to be removed", 10, gone)
