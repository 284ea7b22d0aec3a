"""Keep the kernel from ending a virtual machine when a container has used up the host's memory.

The kernel ends the largest process, which is usually a virtual machine, although placement has counted its memory.
Incus 6.0 passes its own protection on to QEMU, but Incus 7 resets it after each start.
"""

from contextlib import suppress

from meshctl.agent.system import System

PROTECTED = -500
"""The value of `oom_score_adj` that Incus itself has. The daemons of Ceph, OVN and FRR have a lower one."""


def protect_machines(system: System) -> None:
    """Lower the OOM score of each running virtual machine, unless `limits.memory.oom_priority` has changed it.

    A host that is itself a container may lack the right to lower a score. systemd has then not lowered the guard's own.
    """
    if int(system.read("/proc/self/oom_score_adj")) >= 0:
        return
    for pid_file in system.path("/run/incus").glob("*/qemu.pid"):
        with suppress(FileNotFoundError, ProcessLookupError):  # The machine has just stopped.
            _protect(system, pid_file.read_text().strip())


def _protect(system: System, pid: str) -> None:
    score = system.path(f"/proc/{pid}/oom_score_adj")
    is_qemu = pid.isdigit() and b"qemu-system" in system.path(f"/proc/{pid}/cmdline").read_bytes()
    if is_qemu and int(score.read_text()) == 0:
        score.write_text(str(PROTECTED))
