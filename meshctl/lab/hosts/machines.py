"""Start, find and stop lab hosts. Each host has a supervisor process, which restarts the container on a reboot."""

import asyncio
import os
import re
import signal
import sys
from pathlib import Path

import meshctl
from meshctl.lab.errors import LabError
from meshctl.lab.hosts import cgroups
from meshctl.lab.image import guest
from meshctl.lab.locks import holder
from meshctl.lab.names import HostPaths, host_namespace, machine_name, paths
from meshctl.lab.plan import HostPlan, LabPlan
from meshctl.lab.proc import wait_until

_START_SECONDS = 120
_STOP_SECONDS = 30

# Debian's systemd, Incus, Ceph and OVS need these system calls, which nspawn blocks by default.
# `extract` confines the parsers of a guest's disk with Landlock.
_SYSCALLS = (
    "@clock @keyring @mount bpf perf_event_open landlock_add_rule landlock_create_ruleset landlock_restrict_self"
)

# These capabilities would affect the machine's clock and kernel modules. Open vSwitch's scripts unload modules.
_WITHHELD = "CAP_SYS_TIME,CAP_SYS_MODULE"

# Enter the host's cgroup, mount its root, and run nspawn. The mount is in a private mount namespace, so it is invisible
# to the machine and disappears when the host's last process exits.
_BOOT = 'echo $$ >"$1/cgroup.procs" && mount -t overlay "mesh" -o "$2" "$3" && shift 3 && exec "$@"'


def boot_argv(lab: LabPlan, host: HostPlan, cgroup: Path, devices: dict[str, str]) -> list[str]:
    """Return the command that boots the host in the foreground, in its namespace and cgroup."""
    at = paths(lab.name).host(host.name)
    layers = f"lowerdir={lab.image_of(host)}/rootfs,upperdir={at.upper},workdir={at.work}"
    enter = ["nsenter", f"--net=/run/netns/{host_namespace(lab.name, host.name)}"]
    private = ["unshare", "--mount", "--propagation", "slave"]
    script = ["sh", "-c", _BOOT, "boot", str(cgroup), layers, str(at.root)]
    return [*enter, *private, *script, *_nspawn(lab, host, at, devices)]


def _nspawn(lab: LabPlan, host: HostPlan, at: HostPaths, devices: dict[str, str]) -> list[str]:
    argv = ["systemd-nspawn", "--quiet", "--boot", "--register=no", "--keep-unit", f"--directory={at.root}"]
    argv += [f"--machine={machine_name(lab.name, host.name)}", "--hostname=localhost", "--console=read-only"]
    argv += ["--capability=all", f"--drop-capability={_WITHHELD}", f"--system-call-filter={_SYSCALLS}"]
    argv += ["--resolv-conf=off", "--timezone=off", "--link-journal=no"]
    binds = ["/dev/net/tun", "/dev/fuse", *devices.values()]
    argv += [f"--bind={device}" for device in binds if Path(device).exists()]
    argv += [f"--property=DeviceAllow={device} rwm" for device in devices.values()]
    argv += [f"--bind-ro={guest.path()}:{guest.ON_HOSTS}"] if guest.path().is_file() else []
    repo = lab.image_of(host) / "repo"
    return [*argv, f"--bind-ro={repo}:/srv/repo"] if repo.is_dir() else argv


def boot_environment() -> dict[str, str]:
    """Return nspawn's environment, which selects cgroup2 and allows writing only the sysctls in /proc/sys/net."""
    return os.environ | {
        "SYSTEMD_NSPAWN_API_VFS_WRITABLE": "network",
        "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1",
        "SYSTEMD_LOG_LEVEL": "info",
    }


def supervisor(lab: str, node: str) -> int | None:
    """Return the PID of the host's supervisor, or None if the supervisor is not running."""
    return holder(paths(lab).host(node).lock)


def leader(lab: str, node: str) -> int | None:
    """Return the PID of the host's init process as seen from outside the container, or None if it is not running."""
    for pid in cgroups.processes(cgroups.host_cgroup(lab, node)):
        if _pid_in_container(pid) == 1:
            return pid
    return None


def _pid_in_container(pid: int) -> int | None:
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:  # The process has just exited.
        return None
    ids = next((line.split()[1:] for line in status.splitlines() if line.startswith("NSpid:")), [])
    return int(ids[1]) if len(ids) == 2 else None  # noqa: PLR2004  (processes of instances have three PIDs)


async def start(lab: LabPlan, host: HostPlan) -> None:
    """Power on the host unless it is already on, and wait until its supervisor is running."""
    if supervisor(lab.name, host.name):
        return
    console = paths(lab.name).host(host.name).console
    await _detach(["-m", "meshctl.lab.hosts.supervisor", lab.name, host.name], console)

    async def alive() -> bool:
        return supervisor(lab.name, host.name) is not None

    await wait_until(f"the supervisor of {host.name}", _START_SECONDS, alive, advice=f"See {console}.")


async def _detach(arguments: list[str], console: Path) -> None:
    """Run Python as a daemon that outlives this process; its output goes to the console's log."""
    environment = os.environ | {"PYTHONPATH": str(Path(meshctl.__file__).parents[1])}
    with console.open("ab") as log:
        launcher = await asyncio.create_subprocess_exec(
            *("setsid", "--fork", sys.executable, *arguments),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            cwd="/",
            env=environment,
        )
        if await launcher.wait():
            raise LabError("cannot start the supervisor process of the lab host", advice=f"See {console}.")


def console_tail(console: Path) -> list[str]:
    """Return the last lines of a host's console log, without colour codes."""
    text = console.read_bytes()[-4000:].decode(errors="replace")
    lines = [re.sub(r"\x1b\[[0-9;]*[A-Za-z]", "", line).strip() for line in text.splitlines()]
    return [line for line in lines if line][-4:]


async def power_off(lab: LabPlan, host: HostPlan) -> None:
    """Simulate a power loss by killing all processes of the host at once."""
    await stop_supervisor(lab.name, host.name)
    await cgroups.kill(cgroups.host_cgroup(lab.name, host.name))


async def stop_supervisor(lab: str, node: str) -> None:
    """Stop the host's supervisor if it is running. This also stops the host."""
    pid = supervisor(lab, node)
    if pid is None:
        return
    os.kill(pid, signal.SIGTERM)

    async def exited() -> bool:
        return supervisor(lab, node) is None

    await wait_until(f"the supervisor of {node} to exit", _STOP_SECONDS, exited)
