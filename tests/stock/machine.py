"""An emulated PC with UEFI, NVMe disks and an e1000e NIC."""

import json
import shutil
import socket
import subprocess
from contextlib import contextmanager
from pathlib import Path

from tests import qemu
from tests.qemu import BOOT_SECONDS, COMMAND_SECONDS, CPU, FIRMWARE, HAS_STARTED
from tests.stock.images import KERNEL_OPTIONS, ROOT_LABEL
from tests.stock.lan import ADDRESS, IN_LAN, MAC, PORT, SECOND_MAC, SECOND_PORT

SYSTEM_DISK, VARIABLES = "system.qcow2", "variables.fd"
OSD_DISK, SECOND_DISK, DB_DISK = CEPH_DISKS = ("osd.raw", "second.raw", "db.raw")
_MONITOR = "monitor"
_BOOTSTRAP_SECONDS = 3 * 3600
_MESHCTL = (*IN_LAN, *qemu.MESHCTL)
_LOGIN = (*IN_LAN, *qemu.SSH, *qemu.ANY_HOST_KEY, f"root@{ADDRESS}")

# The first OSD's disk has sectors of 4 KiB. This machine's page cache survives the host's power loss, so QEMU does
# not need to flush it.
_QEMU = f"""-nodefaults -machine q35 -cpu {CPU} -smp 2 -m 6G
    -accel tcg,tb-size=1024 -serial chardev:console -chardev file,id=console,append=on,path=console.log
    -drive if=pflash,format=raw,readonly=on,file={FIRMWARE}/OVMF_CODE_4M.fd
    -drive if=pflash,format=raw,file={VARIABLES}
    -qmp unix:{_MONITOR},server=on,wait=off
    -drive if=none,id=system,format=qcow2,cache=unsafe,file={SYSTEM_DISK} -device nvme,drive=system,serial=system,addr=3
    -drive if=none,id=osd,format=raw,cache=unsafe,discard=unmap,file={OSD_DISK}
    -device nvme,drive=osd,serial=osd,addr=4,logical_block_size=4096,physical_block_size=4096
    -drive if=none,id=second,format=raw,cache=unsafe,file={SECOND_DISK} -device nvme,drive=second,serial=second,addr=5
    -drive if=none,id=db,format=raw,cache=unsafe,file={DB_DISK} -device nvme,drive=db,serial=db,addr=6"""


_ONE_NIC = f"""-netdev tap,id={PORT},ifname={PORT},script=no,downscript=no
    -device e1000e,netdev={PORT},mac={MAC},romfile=,addr=2"""

# The switch reads the frames from the ports in user space, and cannot complete offloaded checksums. The host does not
# notice a pulled cable on the e1000e of QEMU 7.2. LACP needs NICs that report their speed.
_VIRTIO = "virtio-net-pci,speed=1000,duplex=full,romfile="
_TWO_NICS = f"""-netdev tap,id={PORT},ifname={PORT},script=no,downscript=no,vnet_hdr=off
    -device {_VIRTIO},netdev={PORT},mac={MAC},addr=2
    -netdev tap,id={SECOND_PORT},ifname={SECOND_PORT},script=no,downscript=no,vnet_hdr=off
    -device {_VIRTIO},netdev={SECOND_PORT},mac={SECOND_MAC},addr=7"""


def create_machine(folder: Path, built: Path) -> Path:
    """Create a machine's directory. Its system disk is an overlay on the one in `built`, and Ceph's disks are empty."""
    qemu.empty_directory(folder)
    qemu.create_overlay(folder / SYSTEM_DISK, built / "system.raw", "raw")
    subprocess.run(["truncate", "--size=40G", *CEPH_DISKS], cwd=folder, check=True)
    shutil.copyfile(FIRMWARE / "OVMF_VARS_4M.fd", folder / VARIABLES)
    shutil.copy(built / "key", folder)
    shutil.copyfile(Path(__file__).with_name("topology.yaml"), folder / "meshctl.yaml")
    (folder / "state").mkdir(mode=0o700)
    return folder


class Machine(qemu.Machine):
    """The running PC. meshctl finds the topology and its state directory in the machine's folder."""

    @contextmanager
    def started_meshctl(self, command, *arguments):
        """Start meshctl in the LAN, and kill it if it still runs at the end of the block."""
        with subprocess.Popen([*_MESHCTL, command, *arguments], cwd=self.folder, stdin=subprocess.DEVNULL) as process:
            try:
                yield process
            finally:
                process.kill()

    def meshctl(self, command, *arguments, status=0):
        """Run meshctl in the LAN, and check its exit status."""
        with self.started_meshctl(command, *arguments) as process:
            seen = process.wait(_BOOTSTRAP_SECONDS)
        assert seen == status, f"`meshctl {' '.join((command, *arguments))}` exited with {seen} instead of {status}"

    def meshctl_output(self, *arguments, status=0):
        """Run meshctl in the LAN, check its exit status, and return its output as one line."""
        result = subprocess.run(
            [*_MESHCTL, *arguments], cwd=self.folder, input="", capture_output=True, text=True,
            timeout=COMMAND_SECONDS, check=False,
        )  # fmt: skip
        output = result.stdout + result.stderr
        print(output, flush=True)
        assert result.returncode == status, f"`meshctl {' '.join(arguments)}` exited with {result.returncode}"
        return " ".join(output.split())

    def set_link(self, port, *, up):
        """Pull or plug the cable on a port of the LAN. Both the NIC and the switch notice that."""
        subprocess.run([*IN_LAN, "ip", "link", "set", port, "up" if up else "down"], check=True)
        requests = ({"execute": "qmp_capabilities"}, {"execute": "set_link", "arguments": {"name": port, "up": up}})
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.connect(str(self.folder / _MONITOR))
            with monitor.makefile() as lines:
                replies = (reply for reply in map(json.loads, lines) if reply.keys() & {"return", "error"})
                for request in requests:
                    monitor.sendall(json.dumps(request).encode())
                    assert next(replies) == {"return": {}}

    def reboot(self):
        boot = self.output("cat /proc/sys/kernel/random/boot_id")
        self.ssh("systemctl --no-block reboot", check=False)  # The connection can close before the command ends.
        self.wait_for(f"! grep -q {boot} /proc/sys/kernel/random/boot_id && {HAS_STARTED}", BOOT_SECONDS)

    def cut_power(self):
        """Stop the machine at once. It loses whatever its kernel has not written to the disks."""
        self.qemu.kill()
        self.qemu.wait()

    def shut_down(self):
        self.ssh("systemctl --no-block poweroff", check=False)  # The connection can close before the command ends.
        self.qemu.wait(BOOT_SECONDS)


@contextmanager
def running(folder: Path, *, kernel_from: Path | None = None, two_nics: bool = False):
    """Boot the machine, wait until systemd has started it, and shut it down afterwards unless it has lost its power.

    With `kernel_from`, QEMU loads the kernel and the initramfs from that directory instead of starting a boot loader.
    """
    options = [*_QEMU.split(), *(_TWO_NICS if two_nics else _ONE_NIC).split()]
    if kernel_from:
        options += ["-kernel", kernel_from / "vmlinuz", "-initrd", kernel_from / "initrd.img"]
        options += ["-append", f"root=LABEL={ROOT_LABEL} ro quiet {KERNEL_OPTIONS}"]
    with qemu.started(folder, options, IN_LAN) as process:
        machine = Machine(folder, process, _LOGIN)
        machine.wait_for(HAS_STARTED, BOOT_SECONDS)
        yield machine
        if process.poll() is None:
            machine.shut_down()
