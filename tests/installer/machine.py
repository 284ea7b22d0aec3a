"""An emulated PC with UEFI and Secure Boot, one NVMe disk, and a network that reaches nothing."""

import os
import re
import shutil
import socket
import subprocess
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests import qemu
from tests.qemu import CPU, FIRMWARE

ADDRESS, MAC = "192.0.2.11", "52:54:00:00:02:11"
NAMESPACE = f"meshctl-installer-{os.getpid()}"
IN_NAMESPACE = ("ip", "netns", "exec", NAMESPACE)
# QEMU passes on any source address other than 127.0.0.1, and the machine would drop packets from its own address.
LINKS = f"link set lo up\nroute add local {ADDRESS} dev lo src 127.0.0.1\n"
"""The configuration of the namespace, in which only the machine's SSH port exists."""
_KNOWN_HOST = ("-o", "UserKnownHostsFile=state/known_hosts", "-o", "StrictHostKeyChecking=yes")
_LOGIN = (*IN_NAMESPACE, *qemu.SSH, *_KNOWN_HOST, f"admin@{ADDRESS}")
FAILED = "Installation step failed|Debootstrap Error|Base system installation error|Kernel panic|has stopped|Go Back"


@dataclass
class Machine(qemu.Machine):
    log: Path

    def console(self):
        text = self.log.read_text(errors="replace")
        return re.sub(r"(\x1b\[[0-9;?]*[A-Za-z]|\x1b[()].|\s)+", " ", text)

    def expect(self, pattern, minutes):
        """Wait for text on the serial console, and fail as soon as the installer reports an error."""
        deadline = time.monotonic() + 60 * minutes
        healthy = True
        while not re.search(pattern, text := self.console()):
            assert healthy, f"{self.log} lacks {pattern!r}, and ends with: {text[-1500:]}"
            healthy = self.qemu.poll() is None and time.monotonic() < deadline and not re.search(FAILED, text)
            time.sleep(1 if healthy else 10)  # After a failure, let the console finish its message.
            if not healthy and self.qemu.poll() is None and not re.search(pattern, self.console()):
                self.type("\x014")  # Ctrl-A 4 shows the installer's syslog.

    def type(self, keys):
        with socket.socket(socket.AF_UNIX) as serial:
            serial.connect(str(self.folder / "serial"))
            serial.sendall(keys.encode())
            time.sleep(1)  # Stay connected until QEMU has read the keys.


@contextmanager
def running(folder, name, *, after=None, netboot=False):
    """Boot from the USB stick or the network. The disk is empty, or a copy of the disk of the stage `after`."""
    backing = ["-b", folder / f"{after}.qcow2", "-F", "qcow2"] if after else []
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", *backing, folder / f"{name}.qcow2", "40G"], check=True)
    shutil.copyfile(FIRMWARE / "OVMF_VARS_4M.ms.fd", folder / "variables.fd")
    log = folder / f"{name}.log"
    log.write_text("")
    stick = """-drive if=none,id=stick,format=raw,snapshot=on,file=media/installer.iso
        -device qemu-xhci -device usb-storage,drive=stick,bootindex=0"""
    tftp = "tftp=media/netboot,bootfile=bootnetx64.efi"
    options = f"""-nodefaults -no-reboot -machine q35,smm=on -cpu {CPU} -m 4096
        -accel tcg,tb-size=1024 -device virtio-rng-pci
        -drive if=pflash,format=raw,readonly=on,file={FIRMWARE}/OVMF_CODE_4M.ms.fd
        -drive if=pflash,format=raw,file=variables.fd
        -drive if=none,id=disk,cache=unsafe,file={name}.qcow2 -device nvme,drive=disk,serial=disk1,bootindex=2
        -netdev user,id=lan,restrict=on,ipv6=off,net=192.0.2.0/24,hostfwd=tcp:{ADDRESS}:22-{ADDRESS}:22,{tftp}
        -device virtio-net-pci,netdev=lan,mac={MAC},romfile=,bootindex=1
        -chardev socket,id=serial,path=serial,server=on,wait=off,logfile={log.name} -serial chardev:serial
        {"" if netboot else stick}"""
    with qemu.started(folder, options.split(), IN_NAMESPACE) as process:
        yield Machine(folder, process, _LOGIN, log)
