"""Run the programs that parse a guest's disk without privileges, because the guest's user chooses every byte of it.

Such a program reads the system's libraries, and reads and writes that one disk. Landlock closes all other files to it,
and a seccomp filter allows no socket, no signal and no change of a file's owner or mode. That also protects an ordinary
user, whose keys give root on the hosts. If root starts the program, it also runs as nobody, which is enough
where the kernel lacks Landlock.
"""

import ctypes
import errno
import os
import shutil
import struct
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path
from typing import IO

from .events import TaskError

NOBODY = 65534
_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
_SYSTEM = ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/ld.so.cache")

# These are from <linux/landlock.h>, <linux/prctl.h> and <seccomp.h>. Landlock's numbers fit all processors.
_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF, _PATH_BENEATH = 444, 445, 446, 1
_EXECUTE, _WRITE_FILE, _READ_FILE, _ALL_ACCESS = 1, 2, 4, (1 << 13) - 1
_SET_NO_NEW_PRIVS = 38
_ALLOW, _FAIL = 0x7FFF0000, 0x00050000 | errno.ENOSYS

_ALLOWED_CALLS = """
access arch_prctl brk close close_range dup dup2 dup3 execve exit exit_group faccessat faccessat2 fadvise64 fallocate
fcntl fdatasync fstat fstatfs fsync futex getcwd getegid geteuid getgid getpid getrandom getrusage gettid gettimeofday
clock_gettime time getuid lseek lstat madvise mmap mprotect mremap munmap newfstatat pread64 pwrite64 read readlink
readlinkat readv rseq rt_sigaction rt_sigprocmask rt_sigreturn sched_getaffinity
set_robust_list set_tid_address stat statfs statx sysinfo uname write writev
"""
_CLONE_THREAD = 0x10000
_RESTRICTED_CALLS = {
    "open": (1, os.O_TRUNC, 0),
    "openat": (2, os.O_TRUNC, 0),
    "clone": (0, _CLONE_THREAD, _CLONE_THREAD),
}
"""For each of these calls, the position of an argument, a mask, and the value that the masked argument must have.

Landlock before Linux 6.2 does not restrict O_TRUNC. e2fsck needs threads, but a new process could outlive it.
"""


class _Comparison(ctypes.Structure):
    """libseccomp's `scmp_arg_cmp`."""

    MASKED_EQUAL = 7
    _fields_ = (("arg", ctypes.c_uint), ("op", ctypes.c_int), ("mask", ctypes.c_uint64), ("value", ctypes.c_uint64))


@cache
def _library(name: str) -> ctypes.CDLL:
    try:
        return ctypes.CDLL(name, use_errno=True)
    except OSError:
        raise TaskError(f"{name} is not installed") from None


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def _system_call(number: int, *arguments: int | bytes) -> int:
    words = (one if isinstance(one, bytes) else ctypes.c_long(one) for one in (number, *arguments))
    return _checked(_library("libc.so.6").syscall(*words))


def _allow(ruleset: int, path: str, access: int) -> None:
    descriptor = os.open(path, os.O_PATH)
    try:
        _system_call(_ADD_RULE, ruleset, _PATH_BENEATH, struct.pack("=Qi", access, descriptor), 0)
    finally:
        os.close(descriptor)


@contextmanager
def _file_rules(disk: int) -> Iterator[int | None]:
    """Yield a Landlock ruleset. Without Landlock, as in a container, only root can take the privileges away."""
    try:
        ruleset = _system_call(_CREATE_RULESET, struct.pack("Q", _ALL_ACCESS), 8, 0)
    except OSError as error:
        if os.geteuid() != 0:
            raise TaskError(f"only root can read a guest's file system without Landlock ({error.strerror})") from None
        yield None
        return
    try:
        _allow(ruleset, f"/proc/self/fd/{disk}", _READ_FILE | _WRITE_FILE)
        _allow(ruleset, os.devnull, _READ_FILE | _WRITE_FILE)
        for path in (one for one in _SYSTEM if Path(one).exists()):
            _allow(ruleset, path, _READ_FILE | _EXECUTE)
        yield ruleset
    finally:
        os.close(ruleset)


@cache
def _call_filter() -> ctypes.c_void_p:
    """Return a seccomp filter. libseccomp ignores the calls that this processor lacks."""
    seccomp = _library("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(seccomp.seccomp_init(_FAIL))
    for name in _ALLOWED_CALLS.split():
        number = seccomp.seccomp_syscall_resolve_name(name.encode())
        _checked(seccomp.seccomp_rule_add_array(context, _ALLOW, number, 0, None))
    for name, (position, mask, value) in _RESTRICTED_CALLS.items():
        number = seccomp.seccomp_syscall_resolve_name(name.encode())
        condition = _Comparison(position, _Comparison.MASKED_EQUAL, mask, value)
        _checked(seccomp.seccomp_rule_add_array(context, _ALLOW, number, 1, ctypes.byref(condition)))
    return context


def _confine(ruleset: int | None, call_filter: ctypes.c_void_p) -> None:
    _checked(_library("libc.so.6").prctl(_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0))))
    if ruleset is not None:
        _system_call(_RESTRICT_SELF, ruleset, 0)
    _checked(_library("libseccomp.so.2").seccomp_load(call_filter))


def lend(disk: IO[bytes]) -> None:
    """Let a confined program open a temporary file of this process."""
    if os.geteuid() == 0:
        os.fchown(disk.fileno(), NOBODY, NOBODY)


def path_of(disk: IO[bytes]) -> str:
    """Return the path under which a confined program opens the disk."""
    return f"/proc/self/fd/{disk.fileno()}"


def start(
    argv: Sequence[str], disk: IO[bytes], *, stdin: int, stdout: int | IO[bytes], stderr: int | IO[bytes]
) -> "subprocess.Popen[bytes]":
    """Start a confined program. For root, the user nobody must be allowed to open the disk. Raises TaskError."""
    if not (program := shutil.which(argv[0], path=_PATH)):
        raise TaskError(f"{argv[0]} is not installed")
    is_root = os.geteuid() == 0
    with _file_rules(disk.fileno()) as ruleset:
        return subprocess.Popen(
            [program, *argv[1:]],
            stdin=stdin,
            stdout=stdout,
            stderr=stderr,
            env={"LC_ALL": "C"},
            pass_fds=[disk.fileno()],
            user=NOBODY if is_root else None,
            group=NOBODY if is_root else None,
            extra_groups=[] if is_root else None,
            preexec_fn=partial(_confine, ruleset, _call_filter()),  # noqa: PLW1509  (it takes no lock of a thread)
        )


def run(
    argv: Sequence[str], disk: IO[bytes], *, out: IO[bytes] | None = None, timeout: float | None = None
) -> "subprocess.CompletedProcess[bytes]":
    """Run a confined program to its end, and return its output unless `out` gets it."""
    with start(argv, disk, stdin=subprocess.DEVNULL, stdout=out or subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            output, errors = process.communicate(timeout=timeout)
        finally:
            process.kill()
    return subprocess.CompletedProcess(argv, process.returncode, output, errors)
