"""Let a host reboot by itself when its kernel panics or hangs.

A file in sysctl.d overrides the kernel command line, and a drop-in overrides /etc/systemd/system.conf. Each of
meshctl's files therefore exists only while the owner has not configured that setting, which `auto_reboot.sh` checks.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from meshctl.host.base import Host, text
from meshctl.services.parsing import parse_output, parser
from meshctl.services.systemd.removal import erase, present
from meshctl.services.templates import environment

from . import sysctls

PANIC_FILE = "/etc/sysctl.d/00-meshctl-panic.conf"
WATCHDOG_FILE = "/etc/systemd/system.conf.d/00-meshctl-watchdog.conf"
PANIC = sysctls.Setting("kernel.panic", 10, "The host reboots this many seconds after a kernel panic.")
WATCHDOG_SECONDS = 120
"""The watchdog's timeout. It exceeds the 90 s for which a generator can block systemd. Healing does not wait for it."""

SCRIPT = Path(__file__).with_name("auto_reboot.sh").read_bytes()
QUERY = ("sh", "-s", "--", PANIC_FILE, WATCHDOG_FILE)
_RELOAD = ("systemctl", "daemon-reload")
_TEMPLATES = environment(__package__)


@dataclass(frozen=True, slots=True)
class RebootSettings:
    """The current values of the settings that meshctl may manage, and those of meshctl's files that exist."""

    managed_values: Mapping[str, str]
    files: frozenset[str]


async def read_settings(host: Host) -> RebootSettings:
    """Read which settings the owner has left to meshctl. A container has none."""
    return parse_output(host.name, ("sh", "auto_reboot.sh"), _settings, (await host.query(QUERY, stdin=SCRIPT)).stdout)


@parser
def _settings(output: str) -> RebootSettings:
    pairs = [line.split(maxsplit=1) for line in output.splitlines()]
    values = {key: value for key, value in pairs if key != "file"}
    return RebootSettings(values, frozenset(value for key, value in pairs if key == "file"))


async def configure(host: Host, seen: RebootSettings) -> None:
    """Apply the settings that meshctl may manage, and remove its files for the others."""
    if "panic" in seen.managed_values:
        await _enable_panic_reboot(host, seen.managed_values["panic"])
    elif PANIC_FILE in seen.files:
        await erase(host, PANIC_FILE, reason=f"{PANIC.key} is configured elsewhere")
    if "watchdog" in seen.managed_values:
        await _enable_watchdog(host, seen.managed_values["watchdog"])
    elif WATCHDOG_FILE in seen.files:
        await _release_watchdog(host, reason="the hardware watchdog is missing or configured elsewhere")


async def remove(host: Host, *, reason: str) -> None:
    """Remove both files and release the watchdog. Like the other sysctls, `kernel.panic` stays until the next boot."""
    await erase(host, PANIC_FILE, reason=reason)
    if await present(host, WATCHDOG_FILE):
        await _release_watchdog(host, reason=reason)


async def _enable_panic_reboot(host: Host, current: str) -> None:
    await host.put({PANIC_FILE: text(_TEMPLATES.get_template("sysctl.conf.j2").render(settings=[PANIC]))})
    if current == "0":
        await host.run(["sh", "-c", f"echo {PANIC.value} >{PANIC.path}"], reason="a kernel panic would halt the host")


async def _enable_watchdog(host: Host, current: str) -> None:
    file = text(_TEMPLATES.get_template("watchdog.conf.j2").render(seconds=WATCHDOG_SECONDS))
    if await host.put({WATCHDOG_FILE: file}) or current == "0":
        await host.run(_RELOAD, reason="systemd does not use the hardware watchdog yet")


async def _release_watchdog(host: Host, *, reason: str) -> None:
    """Remove the drop-in and reload systemd in one command, so that an interrupted run cannot omit the reload."""
    await host.run(["sh", "-c", f"rm -f {WATCHDOG_FILE} && {' '.join(_RELOAD)}"], reason=reason)
