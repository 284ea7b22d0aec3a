"""Read the SMART health status of disks on hosts where smartmontools is installed."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace

from meshctl.contract.condition import Finding, KnownIssue
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser

from .facts import sections
from .smart_health import Health, health

FAILING_DISK = KnownIssue("failing-disk", "A disk reports through SMART that it is failing, so it may be lost soon.")
HOT_DISK = KnownIssue("hot-disk", "A disk reports through SMART that it is too hot, which can slow it.", advisory=True)
WORN_DISK = KnownIssue(
    "worn-disk", "A disk works, but reports through SMART that it has had defects or much wear.", advisory=True
)
SMART_ISSUES = (FAILING_DISK, HOT_DISK, WORN_DISK)

# A disk in standby is not woken up, and the timeout keeps a hung disk from delaying the other results.
_ASK = """command -v smartctl >/dev/null || exit 0
for disk; do echo "@@ smart $disk"
timeout $((3 * ${MESHCTL_SLOW:-1})) smartctl --json=c --nocheck=standby -H -A "$disk"; echo; done 2>/dev/null
exit 0"""

# lsblk follows partitions, LVM, dm-crypt and RAID down to the disks. It finds none for ZFS, or in a container.
_SELECT_SYSTEM_DISKS = """root=$(findmnt -nvo SOURCE /)
set -- $(lsblk -snlpo NAME,TYPE "$root" 2>/dev/null | sed -n 's/  *disk$//p' | sort -u)
"""


async def read_smart(host: Host, paths: Sequence[str]) -> dict[str, Health]:
    """Return what SMART reports about each disk. The result is empty without smartctl."""
    return await _read(host, ["sh", "-c", _ASK, "smart", *paths]) if paths else {}


async def read_system_smart(host: Host) -> dict[str, Health]:
    """Return what SMART reports about the disks that hold the root file system."""
    return await _read(host, ["sh", "-c", _SELECT_SYSTEM_DISKS + _ASK, "smart"])


async def _read(host: Host, argv: Sequence[str]) -> dict[str, Health]:
    return parse_output(host.name, argv, disk_health, (await host.query(argv)).stdout)


async def smart_faults(host: Host, paths: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """Return the disks that SMART reports as failing, with the reasons. The result is empty without smartctl."""
    return {path: disk.faults for path, disk in (await read_smart(host, paths)).items() if disk.faults}


@parser
def disk_health(output: str) -> dict[str, Health]:
    """Parse the output of `smartctl --json -H -A` for each disk. Disks that did not respond are omitted."""
    return {path: health(json.loads(text)) for (_, path), text in sections(output).items() if text}


def smart_findings(host: str, path: str, disk: Health, *, replacement: str, remedy: str) -> Iterator[Finding]:
    """Yield the diagnoses for one disk. `replacement` explains how to replace it, and `remedy` is the command."""
    command = f"smartctl -a {path}"
    if disk.faults:
        evidence = f"{path}: {'; '.join((*disk.faults, *disk.wear))}"
        finding = replace(FAILING_DISK.on(host, evidence, replacement, command), remedy=remedy)
        yield finding.with_alert(FAILING_DISK.name, disk=path, host=host)
    elif disk.wear:
        fix = "Compare these figures after some weeks. Replace the disk if its defects keep growing."
        yield WORN_DISK.on(host, f"{path}: {'; '.join(disk.wear)}", fix, command)
    if disk.heat:
        fix = "Improve the disk's cooling. If it is idle and well cooled, look for an update of its firmware."
        yield HOT_DISK.on(host, f"{path}: {'; '.join(disk.heat)}", fix, command)
