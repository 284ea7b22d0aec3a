"""What disks say of themselves, in the words of smartctl (smartmontools 7.4)."""

import json
from pathlib import Path
from typing import Any

import pytest

from meshctl.host.fake import FakeHost
from meshctl.roles.ceph_health.osds_down import smart_warnings
from meshctl.roles.system import status
from meshctl.services.disks import smart_faults
from meshctl.services.disks.smart import read_system_smart, smart_findings
from meshctl.services.disks.smart_health import health
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.stand_ins import install_stand_ins
from tests.unit.services.local_host import LocalHost

FAILS = "the disk fails its SMART health check"


def attribute(number: int, name: str, raw: int, failed: str = "") -> dict[str, Any]:
    return {"id": number, "name": name, "value": 100, "when_failed": failed, "raw": {"value": raw, "string": str(raw)}}


def ata(*attributes: dict[str, Any], passed: bool = True) -> dict[str, Any]:
    return {"smart_status": {"passed": passed}, "ata_smart_attributes": {"revision": 10, "table": list(attributes)}}


def nvme(warning: int) -> dict[str, Any]:
    log = {"critical_warning": warning, "temperature": 37, "available_spare": 100, "percentage_used": 104}
    return {
        "smart_status": {"passed": not warning, "nvme": {"value": warning}},
        "nvme_smart_health_information_log": log,
    }


def scsi(code: int, qualifier: int) -> dict[str, Any]:
    return {"smart_status": {"passed": False, "scsi": {"asc": code, "ascq": qualifier}}, "temperature": {"current": 66}}


@pytest.mark.parametrize(
    ("said", "faults"),
    [
        (ata(attribute(5, "Reallocated_Sector_Ct", 8), attribute(197, "Current_Pending_Sector", 0)), ()),
        (ata(passed=False), (FAILS,)),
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
        (nvme(0b1100), (FAILS, "the disk has become unreliable", "the disk is read-only")),
        (nvme(0b110), (FAILS, "the disk has become unreliable")),
        (nvme(0b10000), (FAILS,)),  # The protection against power loss has failed.
        (scsi(0x5D, 0x10), (FAILS,)),
        ({"smartctl": {"exit_status": 2, "messages": [{"string": "Unable to detect device type"}]}}, ()),
    ],
)
async def test_faults(said: dict[str, Any], faults: tuple[str, ...]) -> None:
    host = FakeHost().on("sh -c *smartctl*", f"@@ smart /dev/sdb\n{json.dumps(said)}\n\n@@ smart /dev/sdc\n\n")
    assert await smart_faults(host, ["/dev/sdb", "/dev/sdc"]) == ({"/dev/sdb": faults} if faults else {})


async def test_hosts_without_smartmontools_or_disks_say_nothing() -> None:
    assert await smart_faults(FakeHost().on("sh -c *smartctl*"), ["/dev/sdb"]) == {}
    assert await smart_faults(FakeHost(), []) == {}


def nvme_log(**log: int) -> dict[str, Any]:
    return {"smart_status": {"passed": True}, "nvme_smart_health_information_log": {"critical_warning": 0, **log}}


@pytest.mark.parametrize(
    ("report", "issue", "evidence"),
    [
        (nvme_log(critical_warning=2, temperature=84) | {"smart_status": {"passed": False}}, "hot-disk", "is 84 °C"),
        (scsi(0x0B, 0x01), "hot-disk", "is 66 °C"),
        (ata(attribute(190, "Airflow_Temperature_Cel", 58, "now")), "hot-disk", "warns of its temperature"),
        (ata(attribute(5, "Reallocated_Sector_Ct", 304)), "worn-disk", "304 sectors have been reallocated"),
        ({"smart_status": {"passed": True}, "scsi_grown_defect_list": 260}, "worn-disk", "has 260 entries"),
        (nvme_log(media_errors=7), "worn-disk", "media errors is 7"),
        (nvme_log(percentage_used=104), "worn-disk", "104 % of the rated endurance"),
    ],
)
def test_heat_and_wear_are_only_notes(report: dict[str, Any], issue: str, evidence: str) -> None:
    (finding,) = smart_findings("node1", "/dev/sdb", health(report), replacement="Replace it.", remedy="replace")
    assert (finding.issue, finding.advisory, finding.remedy) == (issue, True, "")
    assert evidence in finding.evidence


@pytest.mark.parametrize(
    "report",
    [
        ata(attribute(5, "Reallocated_Sector_Ct", 8)),
        ata(attribute(5, "Reallocated_Sector_Ct", 2 << 32)),
        ata(attribute(190, "Airflow_Temperature_Cel", 35, "past")),
        {"scsi_grown_defect_list": 3},
        nvme_log(percentage_used=99, media_errors=0),
    ],
)
def test_ordinary_ageing_is_not_reported(report: dict[str, Any]) -> None:
    assert not list(smart_findings("node1", "/dev/sdb", health(report), replacement="", remedy=""))


async def test_the_advice_for_a_failing_disk_depends_on_what_it_holds() -> None:
    cluster = cluster_of(golden.topology("triangle"))
    system_status = (Path(__file__).parents[2] / "roles/system/data/status.txt").read_text()
    for host in cluster.hosts.values():
        host.on("sh -s", system_status).on("sh -c *smartctl*")
    failing = json.dumps(ata(passed=False))
    cluster.hosts["node2"].on("sh -c *smartctl* smart", f"@@ smart /dev/sda\n{failing}\n")
    cluster.hosts["node3"].on("sh -c *smartctl* smart /dev/sdb", f"@@ smart /dev/sdb\n{failing}\n")
    (system_disk,) = (one for one in (await status.condition(cluster)).findings if not one.advisory)
    (osd_disk,) = await smart_warnings(cluster)
    assert (system_disk.issue, system_disk.host, system_disk.advisory) == ("failing-disk", "node2", False)
    assert "meshctl replace" in system_disk.fix
    assert (osd_disk.issue, osd_disk.host, osd_disk.advisory) == ("failing-disk", "node3", False)
    assert "meshctl disk replace" in osd_disk.remedy


async def test_every_disk_below_the_root_file_system_is_asked(tmp_path: Path) -> None:
    below = "/dev/mapper/vg-root lvm\n/dev/md0 raid1\n/dev/sda2 part\n/dev/sda    disk\n/dev/nvme0n1 disk"
    programs = {"findmnt": "echo /dev/mapper/vg-root", "lsblk": f"echo '{below}'", "smartctl": "echo '{}'"}
    host = LocalHost(environment=install_stand_ins(tmp_path, programs))
    assert list(await read_system_smart(host)) == ["/dev/nvme0n1", "/dev/sda"]
