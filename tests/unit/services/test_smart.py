"""What disks say of themselves, in the words of smartctl (smartmontools 7.4)."""

import json
from typing import Any

import pytest

from meshctl.host.fake import FakeHost
from meshctl.services.disks import smart_faults


def attribute(number: int, name: str, raw: int, failed: str = "") -> dict[str, Any]:
    return {"id": number, "name": name, "value": 100, "when_failed": failed, "raw": {"value": raw, "string": str(raw)}}


def ata(*attributes: dict[str, Any], passed: bool = True) -> dict[str, Any]:
    return {"smart_status": {"passed": passed}, "ata_smart_attributes": {"revision": 10, "table": list(attributes)}}


def nvme(warning: int) -> dict[str, Any]:
    log = {"critical_warning": warning, "temperature": 37, "available_spare": 100, "percentage_used": 104}
    return {"smart_status": {"passed": True, "nvme": {"value": warning}}, "nvme_smart_health_information_log": log}


@pytest.mark.parametrize(
    ("said", "faults"),
    [
        (ata(attribute(5, "Reallocated_Sector_Ct", 8), attribute(197, "Current_Pending_Sector", 0)), ()),
        (ata(passed=False), ("the disk fails its SMART health check",)),
        (
            ata(attribute(197, "Current_Pending_Sector", 16)),
            ("16 sectors can't be read (Current_Pending_Sector)",),
        ),
        (ata(attribute(10, "Spin_Retry_Count", 9, "now")), ("Spin_Retry_Count has crossed its failure threshold",)),
        (ata(attribute(10, "Spin_Retry_Count", 9, "past")), ()),
        (ata(attribute(197, "Current_Pending_ECC_Cnt", 1)), ()),  # Crucial MX500
        (ata(attribute(197, "Not_In_Use", 7), attribute(198, "Host_Reads_GiB", 900)), ()),
        (ata(attribute(197, "Pending_Sector_Count", 2)), ("2 sectors can't be read (Pending_Sector_Count)",)),
        (ata(attribute(198, "Offline_Uncorrectable", 2)), ("2 sectors could not be repaired (Offline_Uncorrectable)",)),
        (nvme(0), ()),
        (nvme(0b10), ()),  # too warm
        (nvme(0b1100), ("the disk has become unreliable", "the disk is read-only")),
        ({"smartctl": {"exit_status": 2, "messages": [{"string": "Unable to detect device type"}]}}, ()),
    ],
)
async def test_faults(said: dict[str, Any], faults: tuple[str, ...]) -> None:
    host = FakeHost().on("sh -c *smartctl*", f"@@ smart /dev/sdb\n{json.dumps(said)}\n\n@@ smart /dev/sdc\n\n")
    assert await smart_faults(host, ["/dev/sdb", "/dev/sdc"]) == ({"/dev/sdb": faults} if faults else {})


async def test_hosts_without_smartmontools_or_disks_say_nothing() -> None:
    assert await smart_faults(FakeHost().on("sh -c *smartctl*"), ["/dev/sdb"]) == {}
    assert await smart_faults(FakeHost(), []) == {}
