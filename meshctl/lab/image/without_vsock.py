#!/usr/bin/python3
"""`without-vsock PROGRAM ARGUMENT...` starts Incus on a lab host so that it runs virtual machines without any vsock.

Incus claims an address for each guest with an ioctl, and opens one vsock listener when it starts. A seccomp filter
(seccomp_unotify(2)) reports success for the ioctl without performing it, and gives Incus a Unix socket as its listener.
Every later vsock of Incus or its children fails with ENOSYS, so the machine's own vsock is never used.

The filter also skips Incus' request for unlimited locked memory, which only PCI passthrough needs. The limit stays as
it is. The numbers are those of x86_64.
"""

import ctypes
import fcntl
import os
import select
import socket
import struct
import sys
from contextlib import suppress

_IOCTL, _SOCKET, _BIND, _GETSOCKNAME, _SETRLIMIT, _PRLIMIT, _SECCOMP = 16, 41, 49, 51, 160, 302, 317
_X86_64 = 0xC000003E
_AF_VSOCK, _SET_GUEST_CID, _MEMLOCK = 40, 0x4008AF60, 8
_HOST_CID, _PORT = 2, 8443
_LISTENER = 19999
"""The file descriptor of the stand-in listener. The filter recognises it by this number."""

_SET_MODE_FILTER = 1
_NEW_LISTENER = 8
_ALLOW, _SUCCEED, _NOTIFY = 0x7FFF0000, 0x00050000, 0x7FC00000
_RECEIVE, _SEND, _ADD_FD = 0xC0502100, 0xC0182101, 0x40182103
_SET_FD_AND_SEND = 3

# Classic BPF over struct seccomp_data: the call at offset 0, the architecture at 4, the arguments from 16.
_LOAD, _IF_EQUAL, _RETURN = 0x20, 0x15, 0x06
Instruction = tuple[int, int, int, int]


def _load_argument(number: int) -> Instruction:
    return (_LOAD, 0, 0, 16 + 8 * number)


def _rule(call: int, argument: int, value: int, verdict: int) -> list[Instruction]:
    """Return `verdict` for this system call when the argument has this value."""
    matches = [_load_argument(argument), (_IF_EQUAL, 0, 1, value), (_RETURN, 0, 0, verdict)]
    return [(_LOAD, 0, 0, 0), (_IF_EQUAL, 0, len(matches), call), *matches]


def _install_filter() -> int:
    """Install the filter in this process, and return the descriptor on which its notifications arrive."""
    program = [
        *((_LOAD, 0, 0, 4), (_IF_EQUAL, 1, 0, _X86_64), (_RETURN, 0, 0, _ALLOW)),
        *_rule(_IOCTL, 1, _SET_GUEST_CID, _SUCCEED),
        *_rule(_SOCKET, 0, _AF_VSOCK, _NOTIFY),
        *_rule(_BIND, 0, _LISTENER, _SUCCEED),
        *_rule(_GETSOCKNAME, 0, _LISTENER, _NOTIFY),
        *_rule(_PRLIMIT, 2, 0, _ALLOW),  # without a new limit the call only reads
        *_rule(_PRLIMIT, 1, _MEMLOCK, _SUCCEED),
        *_rule(_SETRLIMIT, 0, _MEMLOCK, _SUCCEED),  # the call that Debian 12's Incus uses
        (_RETURN, 0, 0, _ALLOW),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *line) for line in program))
    header = struct.pack("HP", len(program), ctypes.addressof(code))
    notifications = int(ctypes.CDLL(None, use_errno=True).syscall(_SECCOMP, _SET_MODE_FILTER, _NEW_LISTENER, header))
    if notifications < 0:
        sys.exit(f"without-vsock: seccomp: {os.strerror(ctypes.get_errno())}")
    return notifications


def _serve(notifications: int) -> None:
    """Answer until Incus has its listener, or has exited."""
    poll = select.poll()
    poll.register(notifications)
    while poll.poll()[0][1] & select.POLLIN:
        with suppress(FileNotFoundError):  # a signal of Go's runtime has interrupted the call, which is then repeated
            if _answer(notifications) == _GETSOCKNAME:
                return


def _answer(notifications: int) -> int:
    """Hand out the stand-in listener, or report its address. Return the system call that was answered."""
    request = bytearray(80)
    fcntl.ioctl(notifications, _RECEIVE, request)
    cookie, thread, _, call, _, _, *arguments = struct.unpack("=QIIiIQ6Q", request)
    if call == _GETSOCKNAME:
        memory = os.open(f"/proc/{thread}/mem", os.O_WRONLY)
        os.pwrite(memory, struct.pack("=HHII4x", _AF_VSOCK, 0, _PORT, _HOST_CID), arguments[1])
        fcntl.ioctl(notifications, _SEND, struct.pack("=QqiI", cookie, 0, 0, 0))
    else:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as listener:
            listener.bind("")
            reply = struct.pack("=QIIII", cookie, _SET_FD_AND_SEND, listener.fileno(), _LISTENER, os.O_CLOEXEC)
            fcntl.ioctl(notifications, _ADD_FD, reply)
    return int(call)


def main() -> None:
    """Start the process that answers outside the filter, install the filter, and become the program."""
    here, there = socket.socketpair()
    if os.fork() == 0:
        if os.fork() == 0:  # a grandchild, so that Incus has no child that it does not know
            os.closerange(3, there.fileno())  # Incus' own socket from systemd, and `here`
            _serve(socket.recv_fds(there, 1, 1)[1][0])
        os._exit(0)
    os.wait()
    notifications = _install_filter()
    socket.send_fds(here, [b"."], [notifications])
    os.close(notifications)
    os.execv(sys.argv[1], sys.argv[1:])  # noqa: S606  (no shell is wanted)


if __name__ == "__main__":
    main()
