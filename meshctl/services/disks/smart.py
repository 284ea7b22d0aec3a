"""Read the SMART health status of disks on hosts where smartmontools is installed."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser

from .facts import sections

# A disk in standby is not woken up, and the timeout keeps a hung disk from delaying the other results.
_ASK = """command -v smartctl >/dev/null || exit 0
for disk; do echo "@@ smart $disk"
timeout $((3 * ${MESHCTL_SLOW:-1})) smartctl --json=c --nocheck=standby -H -A "$disk"; echo; done 2>/dev/null
exit 0"""

_UNREADABLE = {197: "sectors can't be read", 198: "sectors could not be repaired"}
"""The ATA attributes for which any nonzero raw value predicts a failure (Backblaze's drive statistics)."""

_UNREADABLE_NAME = re.compile(r"Pending_Sector|Unc|UNC|UErr|Read_Failure")
"""The pattern for smartmontools' names of those attributes, if they count unreadable sectors.

Some SSDs use the same numbers for harmless counters, such as Current_Pending_ECC_Cnt or Host_Reads_GiB.
"""

_CRITICAL = {
    0: "the disk is running out of spare blocks",
    2: "the disk has become unreliable",
    3: "the disk is read-only",
}
"""The message for each bit of the NVMe critical warning field.

The bits for temperature and for optional memory features, which few disks have, are ignored.
"""


async def smart_faults(host: Host, paths: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """Return the disks that SMART reports as failing, with the reasons. The result is empty without smartctl."""
    if not paths:
        return {}
    argv = ["sh", "-c", _ASK, "smart", *paths]
    found = parse_output(host.name, argv, faults, (await host.query(argv)).stdout)
    return {path: reasons for path, reasons in found.items() if reasons}


@parser
def faults(output: str) -> dict[str, tuple[str, ...]]:
    """Parse the output of `smartctl --json -H -A` for each disk. Disks that did not respond are omitted."""
    reports = {path: text for (_, path), text in sections(output).items() if text}
    return {path: tuple(_faults(json.loads(text))) for path, text in reports.items()}


def _faults(report: Mapping[str, Any]) -> Iterator[str]:
    if report.get("smart_status", {}).get("passed") is False:
        yield "the disk fails its SMART health check"
    for attribute in report.get("ata_smart_attributes", {}).get("table", ()):
        if attribute["id"] in _UNREADABLE and _UNREADABLE_NAME.search(attribute["name"]) and attribute["raw"]["value"]:
            yield f"{attribute['raw']['value']} {_UNREADABLE[attribute['id']]} ({attribute['name']})"
        elif attribute.get("when_failed") == "now":
            yield f"{attribute['name']} has crossed its failure threshold"
    warning = report.get("nvme_smart_health_information_log", {}).get("critical_warning", 0)
    yield from (text for bit, text in _CRITICAL.items() if warning >> bit & 1)
