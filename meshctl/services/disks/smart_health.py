"""Judge a disk by the output of `smartctl --json -H -A`."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

Report = Mapping[str, Any]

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
"""The message for each bit of the NVMe critical warning field that concerns the medium."""

_NVME_TEMPERATURE = 0b10
"""The bit of the NVMe critical warning field that is set while the temperature is beyond a threshold."""

_SCSI_TEMPERATURE = (0x0B, 0x01)
"""The SCSI sense code and qualifier for "Warning - specified temperature exceeded"."""

_REALLOCATED = 5
_REALLOCATED_NAME = re.compile(r"Realloc|Retired")

MANY_DEFECTS = 50
"""The number of replaced sectors from which a disk counts as worn. Disks with a few of them often last for years."""

_RATED_ENDURANCE = 100
"""The value of NVMe's "Percentage Used" at which the disk has been written as often as its maker promises."""


@dataclass(frozen=True, slots=True)
class Health:
    """What SMART reports about a disk. Only `faults` predicts a failure."""

    faults: tuple[str, ...]
    heat: tuple[str, ...]
    """The signs that the disk is too hot now."""
    wear: tuple[str, ...]
    """The counters of past defects and of wear, which never decrease."""


def health(report: Report) -> Health:
    """Sort the warnings in a disk's report by their meaning."""
    return Health(tuple(_faults(report)), tuple(_heat(report)), tuple(_wear(report)))


def _faults(report: Report) -> Iterator[str]:
    if report.get("smart_status", {}).get("passed") is False and not _fails_only_from_heat(report):
        yield "the disk fails its SMART health check"
    for attribute in _attributes(report):
        if attribute["id"] in _UNREADABLE and _UNREADABLE_NAME.search(attribute["name"]) and attribute["raw"]["value"]:
            yield f"{attribute['raw']['value']} {_UNREADABLE[attribute['id']]} ({attribute['name']})"
        elif attribute.get("when_failed") == "now" and not _is_temperature(attribute):
            yield f"{attribute['name']} has crossed its failure threshold"
    warning = _nvme_log(report).get("critical_warning", 0)
    yield from (text for bit, text in _CRITICAL.items() if warning >> bit & 1)


def _fails_only_from_heat(report: Report) -> bool:
    """Return whether the temperature is why smartctl fails the disk, as it does for any NVMe or SCSI warning."""
    return _nvme_log(report).get("critical_warning") == _NVME_TEMPERATURE or _is_hot_scsi_disk(report)


def _is_hot_scsi_disk(report: Report) -> bool:
    sense = report.get("smart_status", {}).get("scsi", {})
    return (sense.get("asc"), sense.get("ascq")) == _SCSI_TEMPERATURE


def _heat(report: Report) -> Iterator[str]:
    nvme = _nvme_log(report)
    ata = any(_is_temperature(one) and one.get("when_failed") == "now" for one in _attributes(report))
    if nvme.get("critical_warning", 0) & _NVME_TEMPERATURE or ata or _is_hot_scsi_disk(report):
        degrees = report.get("temperature", {}).get("current", nvme.get("temperature"))
        yield "the disk warns of its temperature" + ("" if degrees is None else f", which is {degrees} °C")


def _wear(report: Report) -> Iterator[str]:
    for attribute in _attributes(report):
        # Some disks keep other counters above the lowest 16 bits; smartctl prints this attribute as `raw16(raw16)`.
        count = attribute["raw"]["value"] & 0xFFFF
        if attribute["id"] == _REALLOCATED and _REALLOCATED_NAME.search(attribute["name"]) and count >= MANY_DEFECTS:
            yield f"{count} sectors have been reallocated ({attribute['name']})"
    if (defects := report.get("scsi_grown_defect_list", 0)) >= MANY_DEFECTS:
        yield f"the grown defect list has {defects} entries"
    nvme = _nvme_log(report)
    if errors := nvme.get("media_errors", 0):
        yield f"the count of media errors is {errors}"
    if (used := nvme.get("percentage_used", 0)) >= _RATED_ENDURANCE:
        yield f"{used} % of the rated endurance is used"


def _attributes(report: Report) -> list[Report]:
    return list(report.get("ata_smart_attributes", {}).get("table", ()))


def _nvme_log(report: Report) -> Report:
    return dict(report.get("nvme_smart_health_information_log", {}))


def _is_temperature(attribute: Report) -> bool:
    return "Temperature" in attribute["name"]
