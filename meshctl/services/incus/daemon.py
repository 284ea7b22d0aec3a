"""Restart the Incus daemon without losing its support for virtual machines. Instances keep running."""

from meshctl.agent.guard import qemu_check
from meshctl.host.base import RUN_TIMEOUT, Host
from meshctl.services.systemd.units import start_units

UNIT = "incus.service"


async def restart(host: Host, *, reason: str, seconds: float = RUN_TIMEOUT) -> None:
    """Restart Incus, and restart it once more if its check of QEMU fails."""
    await start_units(host, UNIT, reason=reason, restart=True, timeout=seconds)
    await repeat_failed_qemu_check(host, seconds)


async def qemu_check_failed(host: Host) -> bool:
    """Return whether the running Incus refuses virtual machines because QEMU failed or was too slow at its startup."""
    return bool((await host.query(qemu_check.FAILURE, ok=None)).stdout)


async def repeat_failed_qemu_check(host: Host, seconds: float = RUN_TIMEOUT) -> None:
    """Restart Incus if its check of QEMU has failed."""
    if await qemu_check_failed(host):
        reason = "Incus checks QEMU only when it starts, and that check has failed; instances keep running"
        await start_units(host, UNIT, reason=reason, restart=True, timeout=seconds)
