"""Disks for virtual machines: what the host must have, and when a disk is not looked at."""

from pathlib import Path

import pytest

from meshctl.host.fake import FakeHost
from meshctl.roles.preflight import virtual
from meshctl.topology import loads
from tests.fakes.disk_facts import told
from tests.roles.preflight.virtual_disks import MESH, PATH, PCI, TEXT

FIT = f"kvm\niommu\n{PCI} nvme\n"


async def problems(seen: str, disk: str = "") -> list[str]:
    host = FakeHost(name="node1").on("sh -c *", seen).on("sh -s *", disk or told(PATH))
    node = MESH.nodes[0]
    found = list(virtual.check(node, await virtual.read_passthrough_facts(node, host), None, ()))
    assert all(one.final and one.command and one.advice for one in found)
    return [one.what.removesuffix(f", so it cannot pass {PATH} through to a virtual machine") for one in found]


@pytest.mark.parametrize(
    ("seen", "what"),
    [
        (FIT, []),
        (FIT.replace("kvm\n", ""), ["the host has no KVM"]),
        (FIT.replace("iommu\n", ""), ["the host has no IOMMU"]),
        ("", ["the host has no KVM", "the host has no IOMMU", f"there is no PCI device {PCI} for {PATH}"]),
    ],
)
async def test_what_is_missing_is_named(seen: str, what: list[str]) -> None:
    assert await problems(seen) == what


async def test_the_disk_must_be_empty_until_a_machine_has_it() -> None:
    used = told(PATH, signatures=["ext4"])
    (what,) = await problems(FIT, used)
    assert what.endswith("is not empty")
    assert await problems(FIT.replace(" nvme", " vfio-pci"), used) == []


async def test_other_hosts_are_asked_nothing() -> None:
    host = FakeHost(name="node2")
    assert list(virtual.check(MESH.nodes[1], await virtual.read_passthrough_facts(MESH.nodes[1], host), None, ())) == []
    assert host.queried == []


async def test_a_block_device_needs_no_iommu_and_must_be_empty() -> None:
    text = TEXT.replace("[/dev/sdb]", "[{path: /dev/sdb, vm: 10.50.1.11}]", 1)
    node = loads(text + "ospf: {redistribute: [10.50.1.8/29]}\n", Path("t.yaml")).nodes[0]

    async def found(disk: str) -> list[str]:
        host = FakeHost(name="node1").on("sh -c *", "kvm\n").on("sh -s *", disk)
        return [one.what for one in virtual.check(node, await virtual.read_passthrough_facts(node, host), None, ())]

    assert await found(told("/dev/sdb")) == []
    (what,) = await found(told("/dev/sdb", signatures=["ext4"]))
    assert what.endswith("is not empty")
