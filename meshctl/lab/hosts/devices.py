"""Which of the machine's devices a host may use: character devices, and loop devices as its disks.

Hosts have every right that a host needs, so they could make themselves a node for any device of the machine: their LVM
would find its volume groups, their device mapper its mapped disks, which have no namespaces. The kernel asks a small
BPF program at the host's cgroup for each device that is opened or made there (kernel: admin-guide/cgroup-v2, "Device
controller"). systemd does the same for a container that has a unit; the lab also runs where there is no systemd.
"""

import ctypes
import errno
import os
import platform
import struct
from pathlib import Path

from meshctl.lab.errors import LabError

# Numbers of the bpf(2) system call, by machine.
_BPF = {"x86_64": 321, "aarch64": 280}
_PROG_LOAD = 5
_PROG_ATTACH = 8
_CGROUP_DEVICE_PROGRAM = 15
_CGROUP_DEVICE = 6
_ALLOW_MULTI = 2  # the host's own systemd has programs for its units: all of them have to agree

_BLOCK = 1
_LOOP = 7
_MISC = 10
_KVM, _MAPPER, _VHOST_VSOCK = 232, 236, 241

# (opcode, destination, source, jump, number): see kernel, bpf/standardization/instruction-set.rst. The context is
# struct bpf_cgroup_dev_ctx: kind and access, major, minor.
_RULES = (
    (0x61, 2, 1, 0, 0),  # r2 = kind and access
    (0x54, 2, 0, 0, 0xFFFF),  # r2 = kind
    (0x61, 3, 1, 4, 0),  # r3 = major
    (0x61, 4, 1, 8, 0),  # r4 = minor
    (0xB7, 0, 0, 0, 1),  # r0 = allowed
    (0x55, 2, 0, 2, _BLOCK),  # a character device: go to its rules
    (0x15, 3, 0, 6, _LOOP),  # a loop device: done
    (0x05, 0, 0, 4, 0),  # another disk: refuse
    (0x55, 3, 0, 4, _MISC),  # no device of the kind "misc": done
    (0x15, 4, 0, 2, _KVM),  # the machine's KVM: refuse
    (0x15, 4, 0, 1, _VHOST_VSOCK),  # the machine's vsock for guests: refuse
    (0x55, 4, 0, 1, _MAPPER),  # not the device mapper: done
    (0xB7, 0, 0, 0, 0),  # r0 = refused
    (0x95, 0, 0, 0, 0),  # exit
)


def confine(cgroup: Path) -> None:
    """Deny the cgroup and all below it every disk but loop devices, the device mapper, KVM and vhost-vsock."""
    program = _load()
    folder = os.open(cgroup, os.O_RDONLY | os.O_DIRECTORY)
    try:
        _bpf(_PROG_ATTACH, struct.pack("=IIII", folder, program, _CGROUP_DEVICE, _ALLOW_MULTI))
    finally:
        os.close(folder)
        os.close(program)


def _load() -> int:
    """The program, checked by the kernel; its file descriptor."""
    code = b"".join(struct.pack("=BBhi", op, source << 4 | to, jump, number) for op, to, source, jump, number in _RULES)
    instructions, license_ = ctypes.create_string_buffer(code, len(code)), ctypes.create_string_buffer(b"Apache-2.0")
    where = (ctypes.addressof(instructions), ctypes.addressof(license_))
    return _bpf(_PROG_LOAD, struct.pack("=IIQQ", _CGROUP_DEVICE_PROGRAM, len(_RULES), *where))


def _bpf(command: int, attributes: bytes) -> int:
    libc = ctypes.CDLL(None, use_errno=True)
    number = _BPF.get(platform.machine())
    size = 128  # as much as any kernel's union bpf_attr needs for these two; the rest is zero
    given = ctypes.create_string_buffer(attributes, size)
    done = libc.syscall(number, command, given, size) if number else -1
    if done >= 0:
        return int(done)
    reason = os.strerror(ctypes.get_errno() if number else errno.ENOSYS)
    raise LabError(
        f"this kernel can't keep the lab's hosts away from the machine's disks: bpf: {reason}",
        advice="It takes a kernel with CONFIG_CGROUP_BPF, as Debian's and Ubuntu's are, on x86_64 or aarch64.",
    )
