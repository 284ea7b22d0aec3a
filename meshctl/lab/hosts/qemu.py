"""Boot a lab host on its own kernel, in QEMU with an emulated CPU.

QEMU comes from the host's image and runs in a container, so this machine needs no QEMU of its own. There is no boot
loader: QEMU loads the kernel from the image.
"""

import asyncio
import shutil
from collections.abc import Iterator
from pathlib import Path

from meshctl.lab.errors import LabError
from meshctl.lab.hosts import disks
from meshctl.lab.image import guest
from meshctl.lab.image.rootfiles import RootFiles
from meshctl.lab.names import NETNS, lab_namespace, machine_name, paths
from meshctl.lab.plan import HostPlan, LabPlan, NicPlan
from meshctl.lab.proc import run

SYSTEM_DISK = "system.img"
_SYSTEM_SIZE = "16G"
_INSTALL_SECONDS = 900
_FILES = "/mnt"
"""The path under which QEMU's container sees the host's directory."""

# With svm and npt, the host's kernel offers KVM. An AMD model spares the emulated CPU the page table isolation.
_CPU = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+cx16,+aes,+pclmulqdq,+svm,+npt"

# Mitigations and random addresses make QEMU discard or repeat its translations. The kernel's check of the timer
# interrupt fails if this machine is busy.
_COMMAND_LINE = "root=/dev/vda rw console=ttyS0 net.ifnames=0 mitigations=off norandmaps no_timer_check"
_COMMAND_LINE += " tsc=reliable quiet"
# The lab needs none of these features, and they take time on an emulated CPU.
_COMMAND_LINE += " transparent_hugepage=never init_on_alloc=0 randomize_kstack_offset=off nokaslr audit=0 psi=0"
_COMMAND_LINE += " nowatchdog cryptomgr.notests systemd.gpt_auto=0 systemd.ssh_auto=no systemd.getty_auto=no"
_COMMAND_LINE += " systemd.mask=modprobe@drm.service"
_COMMAND_LINE += " modules_load=kvm_amd"  # Incus looks for KVM only when it starts, and a slow udev can be later.

# Two threads of QEMU do the work of a whole host, and compete with every daemon of the containers. If the kernel
# schedules each session as a group (sched(7), "The autogroup feature"), only the group's priority counts.
_PREFERRED = '[ ! -e /proc/self/autogroup ] || echo -10 >/proc/self/autogroup; exec nice --adjustment=-10 "$@"'
# Incus kills its own `rbd info` after 10 s, which is too short for an emulated CPU that has other work. The default
# weight is 100, also for the slice of SSH sessions.
_CPU_WEIGHTS = {"incus.service": 2000, "system.slice": 300}

_INSTALL = 'mount -t overlay mesh -o "$1" "$2" && mkfs.ext4 -q -F -d "$2" "$3" "$4"'
_ENTER = 'echo $$ >"$1/cgroup.procs" && shift && exec "$@"'


def disk_devices(host: HostPlan) -> dict[str, str]:
    """Return the host's VirtIO devices, keyed by their path in the topology. The system disk is /dev/vda.

    Raise LabError if a path in the topology is the name of a different VirtIO device.
    """
    devices = {disk.path: f"/dev/vd{chr(ord('b') + index)}" for index, disk in enumerate(host.disks)}
    for path, device in devices.items():
        if path != device and path in {"/dev/vda", *devices.values()}:
            raise LabError(
                f"{host.name} cannot have its own kernel, because {path} would be a different disk of that host",
                advice=f"Write {device} instead of {path} in the topology.",
            )
    return devices


async def install(lab: LabPlan, host: HostPlan) -> None:
    """Create the host's empty disks, and its system disk from the image and the files in the upper layer."""
    at = paths(lab.name).host(host.name)
    root = RootFiles(at.upper)
    root.write("etc/lab/nics", "".join(f"{nic.mac} {nic.name}\n" for nic in host.nics))
    root.write("etc/tmpfiles.d/50-lab-disks.conf", disks.tmpfiles(disk_devices(host)))
    for unit, weight in _CPU_WEIGHTS.items():
        section = unit.rpartition(".")[2].title()
        root.write(f"etc/systemd/system/{unit}.d/52-lab.conf", f"[{section}]\nCPUWeight={weight}\n")
    root.folder("srv")
    await asyncio.to_thread(shutil.copyfile, guest.path(), at.upper / guest.ON_HOSTS.lstrip("/"))
    disks.create_files(at.disks, host)
    layers = f"lowerdir={lab.image_of(host)}/rootfs,upperdir={at.upper},workdir={at.work}"
    script = ["sh", "-c", _INSTALL, "install", layers, str(at.root), str(at.disks / SYSTEM_DISK), _SYSTEM_SIZE]
    await run(["unshare", "--mount", "--propagation", "slave", *script], seconds=_INSTALL_SECONDS)


def boot_argv(lab: LabPlan, host: HostPlan, cgroup: Path) -> list[str]:
    """Return the command that runs the host in the foreground, in the lab's namespace and the host's cgroup.

    The command reads QMP commands from its standard input. It exits when the host powers off, but not on a reboot.
    """
    enter = ["nsenter", f"--net={NETNS / lab_namespace(lab.name)}", "sh", "-c", _ENTER, "boot", str(cgroup)]
    container = ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--read-only", "--console=pipe"]
    container += [f"--directory={lab.image_of(host)}/rootfs", f"--bind={paths(lab.name).host(host.name).base}:{_FILES}"]
    container += [f"--machine={machine_name(lab.name, host.name)}", "--bind=/dev/net/tun", "--capability=CAP_NET_ADMIN"]
    container += ["--resolv-conf=off", "--timezone=off", "--link-journal=no"]
    emulator = ["sh", "-c", _PREFERRED, "preferred", "qemu-system-x86_64"]
    return [*enter, *container, *emulator, *(word for option in _options(host) for word in option)]


def _options(host: HostPlan) -> Iterator[tuple[str, ...]]:
    yield "-nodefaults", "-display", "none", "-qmp", "stdio"
    yield "-machine", "q35,sata=off", "-accel", "tcg,tb-size=1024", "-cpu", _CPU, "-smp", "2", "-m", "4G"
    yield "-kernel", "/vmlinuz", "-initrd", "/initrd.img", "-append", _COMMAND_LINE
    yield "-chardev", f"file,id=console,append=on,path={_FILES}/console.log", "-serial", "chardev:console"
    yield "-device", "virtio-rng-pci"
    for index, file in enumerate((SYSTEM_DISK, *(disk.file for disk in host.disks))):
        # This machine's page cache survives the host's power loss, so QEMU does not need to flush it.
        yield "-drive", f"id=disk{index},if=none,format=raw,cache=unsafe,discard=unmap,file={_FILES}/disks/{file}"
        yield "-device", f"virtio-blk-pci,drive=disk{index},serial={file.removesuffix('.img')}"
    for nic in host.nics:
        yield from _nic_options(nic)


def _nic_options(nic: NicPlan) -> Iterator[tuple[str, ...]]:
    """Yield the options for a NIC whose patch panel port is a tap device. LACP ignores a NIC without a speed."""
    yield "-netdev", f"tap,id={nic.panel},ifname={nic.panel},script=no,downscript=no"
    yield "-device", f"virtio-net-pci,netdev={nic.panel},mac={nic.mac},romfile=,speed=10000,duplex=full"
