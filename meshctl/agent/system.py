"""The interface through which the agent has all its effects on a host. All failures raise OSError.

`tests/fakes/system.py` has the simulated implementation.
"""

import ctypes
import fcntl
import functools
import http.client
import json
import math
import os
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any, TypeVar

from . import database, reserved, syn_probe
from .watchdog import MARGIN, Watchdog

T = TypeVar("T")

INCUS = "/var/lib/incus/unix.socket"
CEPH = "/usr/local/lib/meshctl/ceph-ask"
HOLDER = "/run/meshctl/holder"
RESERVED = "/run/meshctl/reserved"
"""The file with the second line of `HOLDER`, which identifies a run, and a JSON list of that run's reservations."""
TIMERS = "meshctl/timers/"
"""The prefix of the Ceph config-keys that hold the records of meshctl's scheduled jobs (roles/timers/record.py)."""

ANSWER = 5
"""The timeout for a query, in seconds."""
OPERATION = 1800
"""The timeout for moving or starting instances, in seconds."""
_SLOW_AT_USUAL_INTERVALS = 6
_MOST_DATAGRAMS = 1000
_GUEST_REPLY = 0.1
_ETH_P_ALL, _SO_ATTACH_FILTER = 3, 26
_FIFREEZE, _FITHAW = 0xC0045877, 0xC0045878


@functools.cache
def _listener(port: int) -> socket.socket:
    listener = socket.socket(socket.AF_INET6 if socket.has_dualstack_ipv6() else socket.AF_INET, socket.SOCK_DGRAM)
    if listener.family == socket.AF_INET6:
        listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    listener.bind(("", port))
    return listener


class System:
    """The clock, files, commands and daemons of the local host. Every timeout is multiplied by `slow`."""

    def __init__(self, slow: float = 1, root: Path = Path("/")) -> None:
        self._slow, self._root = slow, root
        self.watchdog = Watchdog(MARGIN * slow)

    def stretched(self, seconds: float) -> float:
        """Return a timeout multiplied by the factor for slow hosts."""
        return seconds * self._slow

    def polling_interval(self, seconds: float) -> float:
        """Return the interval of a frequent check. On very slow hosts, the usual one would take Incus' CPU time."""
        return seconds * max(1, self._slow / _SLOW_AT_USUAL_INTERVALS)

    def monotonic(self) -> float:
        return time.monotonic()

    def date(self) -> float:
        """Return the wall-clock time in seconds, which is comparable between hosts."""
        return time.time()

    def sleep(self, seconds: float) -> None:
        self.watchdog.expect_wait(seconds)
        time.sleep(seconds)

    def spawn(self, action: Callable[[], None]) -> Future[None]:
        """Run an action in a thread of its own, which does not keep the process from exiting."""
        future: Future[None] = Future()

        def work() -> None:
            try:
                action()
            except Exception as error:  # noqa: BLE001  (`Future.result` raises it again)
                future.set_exception(error)
            else:
                future.set_result(None)

        self._start_thread(work)
        return future

    def _start_thread(self, work: Callable[[], None]) -> None:
        threading.Thread(target=work, daemon=True).start()

    def retry(self, action: Callable[[], T], seconds: float, passing: Callable[[str], bool] = bool) -> T:
        """Repeat an idempotent action for up to `seconds`, as long as `passing` accepts the text of its error."""
        deadline = self.monotonic() + self.stretched(seconds)
        while True:
            try:
                return action()
            except OSError as error:
                if not passing(str(error)) or self.monotonic() > deadline:
                    raise
            self.sleep(0.2)

    def variable(self, name: str) -> str:
        """Return a variable of the service's environment, or "" if it is not set."""
        return os.environ.get(name, "")

    def path(self, name: str) -> Path:
        """Return the file with an absolute name. All access to files begins here."""
        return self._root / name.lstrip("/")

    def read(self, name: str) -> str:
        """Return the text of a file, or "" if it does not exist."""
        try:
            return self.path(name).read_text()
        except FileNotFoundError:
            return ""

    @contextmanager
    def _open_directory(self, name: str) -> Iterator[int]:
        directory = os.open(self.path(name), os.O_RDONLY | os.O_DIRECTORY)
        try:
            yield directory
        finally:
            os.close(directory)

    def flush(self, mount_point: str) -> None:
        """Write the pending changes of a file system to its disk."""
        with self._open_directory(mount_point) as directory:
            if ctypes.CDLL(None, use_errno=True).syncfs(directory):
                raise OSError(ctypes.get_errno(), f"syncfs {mount_point}: {os.strerror(ctypes.get_errno())}")

    def freeze_and_thaw(self, mount_point: str, device: str) -> None:
        """Freeze and thaw the file system of a device through one descriptor, which outlasts a lazy unmount.

        fsfreeze opens the path each time. It would leave an unmounted volume frozen, or freeze the host's own disk.
        """
        with self._open_directory(mount_point) as directory:
            if os.fstat(directory).st_dev != self.path(device).stat().st_rdev:
                raise OSError(f"{device} is no longer mounted")
            with suppress(OSError):  # This succeeds only if a process that was killed has left the volume frozen.
                fcntl.ioctl(directory, _FITHAW)
            fcntl.ioctl(directory, _FIFREEZE)
            fcntl.ioctl(directory, _FITHAW)

    def write_synced(self, directory: str) -> None:
        """Write one block to a nameless file in a directory, and wait until it is on the disk."""
        with tempfile.TemporaryFile(dir=self.path(directory), buffering=0) as file:
            file.write(bytes(4096))
            os.fdatasync(file.fileno())

    def die_after(self, seconds: int) -> None:
        """Let the kernel end this process, even inside a library, unless this method is called again in time."""
        signal.alarm(seconds)

    def kill(self, pid: int) -> None:
        os.kill(pid, signal.SIGKILL)

    def run(self, *argv: str, seconds: float = 60, check: bool = True) -> str:
        """Run a command and return its standard output. Without `check`, any exit status is accepted."""
        self.watchdog.expect_wait(self.stretched(seconds))
        process = subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, errors="replace")
        try:
            output, errors = process.communicate(timeout=self.stretched(seconds))
        except subprocess.TimeoutExpired as error:
            process.kill()
            # A process that waits for Ceph in the kernel can outlive the signal for any time.
            threading.Thread(target=process.communicate, daemon=True).start()
            raise TimeoutError(f"{argv[0]} did not finish within {error.timeout:g} s") from error
        if check and process.returncode:
            raise OSError(errors.strip().rpartition("\n")[2] or f"{argv[0]} exited with {process.returncode}")
        return output

    def run_program(self, program: str, seconds: float) -> str:
        """Run another program of the agent in a process of its own, and return its standard output."""
        return self.run(sys.executable, "-BS", sys.argv[0], program, str(self._slow), seconds=seconds)

    def follow_program(self, program: str, *arguments: str) -> Iterator[str]:
        """Yield the output of another program of the agent, which may import the host's Python packages."""
        return self.follow(sys.executable, "-B", sys.argv[0], program, str(self._slow), *arguments)

    def follow(self, *argv: str) -> Iterator[str]:
        """Yield the lines of a command's standard output until it exits."""
        with subprocess.Popen(argv, stdout=subprocess.PIPE, encoding="utf-8") as process:
            try:
                self.watchdog.expect_wait(math.inf)
                for line in process.stdout or ():
                    yield line
                    self.watchdog.expect_wait(math.inf)
            finally:
                process.kill()

    def reaches(self, *target: str) -> bool:
        """Return whether the target responds to a ping."""
        try:
            self.run("ping", "-nqc1", "-i0.5", f"-w{round(self.stretched(2))}", *target)
        except OSError:
            return False
        return True

    def reaches_any(self, *addresses: str) -> bool:
        """Return whether one of the addresses responds to a ping. All are asked at the same time."""
        with ThreadPoolExecutor() as pool:
            return any(pool.map(self.reaches, addresses))

    def send_datagram(self, address: str, port: int, text: str, *, routed: bool = False) -> None:
        """Send text to a neighbour, unless it is `routed`. Nothing is sent on a dead link.

        A link-local address names its NIC after "%".
        """
        with suppress(OSError):
            family, kind, _, _, target = socket.getaddrinfo(address, port, type=socket.SOCK_DGRAM)[0]
            with socket.socket(family, kind) as sender:
                sender.sendto(text.encode(), (0 if routed else socket.MSG_DONTROUTE) | socket.MSG_DONTWAIT, target)

    def datagrams(self, port: int) -> list[str]:
        """Return the texts that have arrived on a UDP port since the previous call."""
        arrived: list[str] = []
        with suppress(BlockingIOError):
            while len(arrived) < _MOST_DATAGRAMS:
                arrived.append(_listener(port).recv(4096, socket.MSG_DONTWAIT).decode(errors="replace"))
        return arrived

    def exchange_frames(
        self, nic: str, frames: Sequence[bytes], bpf: Sequence[Sequence[int]], seconds: float
    ) -> Iterator[bytes]:
        """Send Ethernet frames, and yield those that arrive in time and pass a classic BPF program.

        The socket listens for all protocols, because a port of Open vSwitch passes nothing to other listeners.
        """
        program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in bpf))
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as link:
            link.setsockopt(
                socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(bpf), ctypes.addressof(program))
            )
            link.bind((nic, _ETH_P_ALL))
            for frame in frames:
                with suppress(OSError):  # The queue of a hung NIC is full, and the missing answer shows that.
                    link.send(frame, socket.MSG_DONTWAIT)
            deadline = self.monotonic() + self.stretched(seconds)
            with suppress(TimeoutError):
                while (left := deadline - self.monotonic()) > 0:
                    link.settimeout(left)
                    yield link.recv(256)

    def greet(self, path: str | tuple[str, int], request: bytes) -> None:
        """Send a request to a Unix socket or a TCP port, and wait until the daemon has answered and hung up."""
        self.watchdog.expect_wait(self.stretched(ANSWER))
        family = socket.AF_UNIX if isinstance(path, str) else socket.AF_INET6 if ":" in path[0] else socket.AF_INET
        with socket.socket(family) as link:
            link.settimeout(self.stretched(ANSWER))
            link.connect(str(self.path(path)) if isinstance(path, str) else tuple(path))
            link.sendall(request)
            link.recv(1)
            link.shutdown(socket.SHUT_WR)
            while link.recv(4096):
                pass

    def accepts_connections(self, address: str, port: int) -> bool:
        """Return whether a server accepts a TCP connection."""
        self.watchdog.expect_wait(self.stretched(3))
        try:
            socket.create_connection((address, port), self.stretched(3)).close()
        except OSError:
            return False
        return True

    def guest_accepts(self, device: str, mac: str, source: str, address: str, port: str) -> bool:
        """Return whether the guest behind a network device of this host accepts a TCP connection at once."""
        self.watchdog.expect_wait(self.stretched(_GUEST_REPLY))
        return not syn_probe.probe(device, mac, source, address, port, waits=[self.stretched(_GUEST_REPLY)])

    def source_for(self, address: str) -> str:
        """Return the source address of the route to an address, or "" without a route. No packet is sent."""
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            return "" if probe.connect_ex((address, 9)) else str(probe.getsockname()[0])

    def kill_incus(self, signal_name: str = "KILL") -> None:
        """Send a signal to the Incus daemon, if it runs, but not to its instances. systemd restarts a killed daemon."""
        self.run("systemctl", "kill", "--kill-who=main", f"--signal={signal_name}", "incus.service", check=False)

    def reservations(self) -> Collection[str]:
        """Return the things that a run of meshctl is changing, as named by `reserved.py`."""
        holder = self.read(HOLDER)
        if not self.lock_is_held():
            return ()
        run, _, names = self.read(RESERVED).partition("\n")
        if holder.splitlines()[1:] == [run]:
            return list(json.loads(names))
        return (reserved.CLUSTER,)

    def operated(self) -> bool:
        """Return whether a run of meshctl is changing the daemons or the cables of any host."""
        return reserved.affect_daemons(self.reservations())

    def host_reserved(self, name: str) -> bool:
        """Return whether a run of meshctl is changing a host."""
        return not {reserved.CLUSTER, reserved.host(name)}.isdisjoint(self.reservations())

    def reserved(self, project: str, name: str) -> bool:
        """Return whether a run of meshctl is changing an instance."""
        return not {reserved.CLUSTER, reserved.instance(f"{project}/{name}")}.isdisjoint(self.reservations())

    def lock_is_held(self) -> bool:
        """Return whether a run of meshctl holds this host's lock (meshctl/host/lockscripts.py)."""
        try:
            _, pid, start = self.path(HOLDER).read_text().split()[:3]
            return self.path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()[19] == start
        except (FileNotFoundError, ProcessLookupError):
            return False

    def request(self, method: str, path: str, body: object = None, seconds: float = ANSWER) -> bytes:
        """Send a request to Incus and return the raw response.

        Raises OSError if incus.service is stopped, because socket activation would otherwise start it again.
        """
        if not self.path("/run/systemd/units/invocation:incus.service").is_symlink():
            raise OSError("incus.service is not running")
        self.watchdog.expect_wait(self.stretched(seconds))
        with closing(http.client.HTTPConnection("incus")) as link:
            link.sock = socket.socket(socket.AF_UNIX)
            link.sock.settimeout(self.stretched(seconds))
            link.sock.connect(INCUS)
            try:
                link.request(method, path, None if body is None else json.dumps(body))
                return link.getresponse().read()
            except (http.client.HTTPException, OSError) as error:
                raise OSError(f"Incus, {path}: {error}") from error

    def incus(self, method: str, path: str, body: object = None, seconds: float = OPERATION) -> Any:
        """Send a request to Incus, wait for any operation that it starts, and return the response's metadata."""
        response = json.loads(self.request(method, path, body, seconds))
        failed = response.get("error")
        if response["type"] == "async":
            failed = self.incus("GET", f"/1.0/operations/{response['metadata']['id']}/wait", seconds=seconds)["err"]
        if failed:
            raise OSError(f"Incus: {failed}")
        return response["metadata"]

    def begin(self, method: str, path: str, body: object, seconds: float) -> str:
        """Send a request that starts an operation, and return the operation's id."""
        response = json.loads(self.request(method, path, body, seconds))
        if response.get("error"):
            raise OSError(f"Incus: {response['error']}")
        return str(response["metadata"]["id"])

    def wait(self, operation: str, seconds: int) -> Any:
        """Wait up to `seconds` for an operation and return it. Its status is Running if it has not finished."""
        path = f"/1.0/operations/{operation}"
        self.request("GET", f"{path}/wait?timeout={seconds}", seconds=seconds + 60)  # 6.0 reports a timeout as an error
        seen = self.incus("GET", path, seconds=60)
        if seen["err"]:
            raise OSError(f"Incus: {seen['err']}")
        return seen

    def sql(self, *statements: str) -> list[list[Any]]:
        """Run statements of `database.py` on the global database of Incus, and return the rows of each."""
        body = {"database": "global", "query": ";".join(database.with_checks(statements))}
        try:
            answer = self.retry(
                lambda: self.incus("POST", "/internal/sql", body, ANSWER), database.LOCKED, database.is_busy
            )
        except OSError as error:
            raise OSError(database.explained(str(error))) from error
        return [one["rows"] or [] for one in answer["Results"][-len(statements) :]]

    def ceph(self, *commands: dict[str, Any]) -> list[Any]:
        """Send commands to the Ceph monitors in one session, and return the responses to those that have a `format`.

        If a command that modifies Ceph fails, the remaining commands are not sent.
        """
        seconds = str(round(self.stretched(ANSWER)))
        answers = json.loads(self.run(CEPH, seconds, *map(json.dumps, commands)))
        for command, answer in zip(commands, answers, strict=False):
            if answer["status"]:
                raise OSError(f"ceph {command['prefix']}: {answer['error']}")
        outputs = (answer["output"] if "format" in one else "" for one, answer in zip(commands, answers, strict=False))
        return [json.loads(output or "null") for output in outputs]

    def ceph_daemon(self, daemon: str, *commands: dict[str, Any]) -> list[Any]:
        """Send commands to the admin socket of a daemon, such as "osd.0", and return the responses as `ceph` does.

        No process is started. All commands are sent before any response is read, so the daemon runs all of them in
        order, even if this program times out or dies while it waits.
        """
        self.watchdog.expect_wait(self.stretched(ANSWER) * len(commands))
        with ExitStack() as stack:
            links = [stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in commands]
            for link in links:
                link.settimeout(self.stretched(ANSWER))
                link.connect(str(self.path(f"/run/ceph/ceph-{daemon}.asok")))
            # The daemon serves the connections in turn, and so begins only when all commands have been sent.
            for link, command in zip(links[::-1], commands[::-1], strict=True):
                link.sendall(f"{json.dumps(command)}\0".encode())
            streams = (stack.enter_context(link.makefile("rb")) for link in links)
            outputs = [stream.read(int.from_bytes(stream.read(4), "big")) for stream in streams]
        try:
            return [json.loads(text) if "format" in one else None for one, text in zip(commands, outputs, strict=True)]
        except ValueError as error:
            raise OSError(f"{daemon} did not respond with JSON: {b' '.join(outputs)[:80]!r}") from error

    def frr(self, daemon: str, *commands: str) -> list[str]:
        """Send commands to an FRR daemon's vty socket and return the responses.

        This avoids vtysh, which takes 0.1 s to start. Each response ends with three NUL bytes and a status byte.
        """
        answers = []
        self.watchdog.expect_wait(self.stretched(ANSWER) * len(commands))
        with socket.socket(socket.AF_UNIX) as link:
            link.settimeout(self.stretched(ANSWER))
            link.connect(f"/run/frr/{daemon}.vty")
            for command in commands:
                link.sendall(f"{command}\0".encode())
                response = b""
                while response[-4:-1] != b"\0\0\0":
                    if not (more := link.recv(1 << 16)):
                        raise OSError(f"{daemon} closed the connection")
                    response += more
                answers.append(response[:-4].decode())
        return answers
