"""An emulated PC with UEFI and Secure Boot, one NVMe disk, and a network that reaches nothing."""

import re
import shutil
import socket
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

ADDRESS, MAC = "192.0.2.11", "52:54:00:00:02:11"
FIRMWARE = Path("/usr/share/OVMF")
# An Intel model would need page table isolation, which is slow here. The firmware can hang without RDRAND.
CPU = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+rdrand"
FAILED = "Installation step failed|Debootstrap Error|Base system installation error|Kernel panic|has stopped|Go Back"


class Machine:
    def __init__(self, process, log):
        self.process, self.log = process, log

    def console(self):
        text = self.log.read_text(errors="replace")
        return re.sub(r"(\x1b\[[0-9;?]*[A-Za-z]|\x1b[()].|\s)+", " ", text)

    def expect(self, pattern, minutes):
        """Wait for text on the serial console, and fail as soon as the installer reports an error."""
        deadline = time.monotonic() + 60 * minutes
        healthy = True
        while not re.search(pattern, text := self.console()):
            assert healthy, f"{self.log} lacks {pattern!r}, and ends with: {text[-1500:]}"
            healthy = self.process.poll() is None and time.monotonic() < deadline and not re.search(FAILED, text)
            time.sleep(1 if healthy else 10)  # After a failure, let the console finish its message.
            if not healthy and self.process.poll() is None and not re.search(pattern, self.console()):
                self.type("\x014")  # Ctrl-A 4 shows the installer's syslog.

    def type(self, keys):
        with socket.socket(socket.AF_UNIX) as serial:
            serial.connect("serial")
            serial.sendall(keys.encode())
            time.sleep(1)  # Stay connected until QEMU has read the keys.


@contextmanager
def running(name, *, after=None, netboot=False):
    """Boot from the USB stick or the network. The disk is empty, or a copy of the disk of the stage `after`."""
    backing = ["-b", f"{after}.qcow2", "-F", "qcow2"] if after else []
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", *backing, f"{name}.qcow2", "40G"], check=True)
    shutil.copyfile(FIRMWARE / "OVMF_VARS_4M.ms.fd", "variables.fd")
    log = Path(f"{name}.log")
    log.write_text("")
    stick = """-drive if=none,id=stick,format=raw,snapshot=on,file=media/installer.iso
        -device qemu-xhci -device usb-storage,drive=stick,bootindex=0"""
    tftp = "tftp=media/netboot,bootfile=bootnetx64.efi"
    command = f"""qemu-system-x86_64 -nodefaults -display none -no-reboot -machine q35,smm=on -cpu {CPU} -m 4096
        -accel tcg,tb-size=1024 -device virtio-rng-pci
        -drive if=pflash,format=raw,readonly=on,file={FIRMWARE}/OVMF_CODE_4M.ms.fd
        -drive if=pflash,format=raw,file=variables.fd
        -drive if=none,id=disk,cache=unsafe,file={name}.qcow2 -device nvme,drive=disk,serial=disk1,bootindex=2
        -netdev user,id=lan,restrict=on,ipv6=off,net=192.0.2.0/24,hostfwd=tcp:{ADDRESS}:22-{ADDRESS}:22,{tftp}
        -device virtio-net-pci,netdev=lan,mac={MAC},romfile=,bootindex=1
        -chardev socket,id=serial,path=serial,server=on,wait=off,logfile={log} -serial chardev:serial
        {"" if netboot else stick}"""
    with subprocess.Popen(command.split(), stdin=subprocess.DEVNULL) as process:
        try:
            yield Machine(process, log)
        finally:
            process.terminate()
