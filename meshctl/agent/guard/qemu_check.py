"""Restart Incus if its check of QEMU has failed, for example during a slow boot.

Incus starts QEMU once when the daemon starts, and waits five seconds for it (`checkFeatures` in driver_qemu.go). If
that fails, Incus starts no virtual machine until the daemon restarts.
"""

import logging

from meshctl.agent.system import System

_FAILURE = (
    "systemctl is-active -q incus.service && "
    'journalctl -q -o cat "_SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID incus.service)" | '
    'grep -F -m 1 -e "QEMU failed to run feature checks" -e "locate a UEFI firmware" | grep -vF UEFI'
)
FAILURE = ("sh", "-c", _FAILURE)
"""The command that prints a line if the running Incus has finished its startup, and its check of QEMU has failed.

Missing firmware does not count. That is normal on hosts for containers, and a restart does not help.
"""

_log = logging.getLogger(__name__)


class QemuCheck:
    """The second attempt at the check. There is no third, because QEMU is then probably broken."""

    def __init__(self, system: System) -> None:
        self._system, self._repeated = system, False

    def repeat_if_failed(self, *, runs_vms: bool) -> None:
        """Restart Incus after a failed check, except during a run of meshctl, which repeats the check itself."""
        if runs_vms:
            self._repeated = False
        elif not self._repeated and not self._system.operated() and self._system.run(*FAILURE, check=False):
            self._repeated = True
            _log.warning("Incus cannot run virtual machines because its check of QEMU failed, so Incus is restarted")
            self._system.run("systemctl", "restart", "--no-block", "incus.service")
