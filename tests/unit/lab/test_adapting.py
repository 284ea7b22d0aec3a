"""Topologies without what a lab's kernel lacks."""

from pathlib import Path

import pytest

from meshctl.lab import plan
from meshctl.lab.adapting import adapt_topology
from meshctl.lab.capabilities import PROBES
from meshctl.topology import load, loads
from tests.roles.golden import TOPOLOGIES

EVERYTHING = {"dm_mod", *(probe.module for probe in PROBES)}


@pytest.mark.parametrize("file", sorted(TOPOLOGIES.glob("*.yaml")), ids=lambda path: path.stem)
def test_every_example_can_do_without(file: Path) -> None:
    """The hosts keep their addresses, and nothing is left that the kernel would have to make."""
    text, said = adapt_topology(file.read_text(), EVERYTHING)
    before, after = load(file), loads(text, file)
    assert [node.loopback for node in after.nodes] == [node.loopback for node in before.nodes]
    assert [str(cable) for cable in after.cables] == [str(cable) for cable in before.cables]
    assert not any(cable.bond or cable.vlan for cable in after.cables)
    assert bool(said) == (file.stem in {"bonded", "colo", "home", "rented", "uplink", "vlans"})
    plan.from_topology(after, "lab", ("full", Path("/image")), userspace_ovs=True)


def test_nothing_is_changed_without_need() -> None:
    file = TOPOLOGIES / "colo.yaml"
    text, said = adapt_topology(file.read_text(), ())
    assert said == []
    assert loads(text, file) == load(file)


OTHERS = """
ceph: {pools: {incus: {class: ssd}}}
incus:
  storage:
    fast: {driver: lvm}
    files: {driver: dir}
  profiles: {slow: {devices: {data: {type: disk, path: /srv, pool: files}, cache: {type: disk, pool: fast}}}}
  projects:
    one: {pools: {fast: 20GiB, files: 20GiB}, profiles: {quick: {devices: {root: {type: disk, path: /, pool: fast}}}}}
    two: {pools: [fast, files]}
"""


def test_storage_that_needs_the_device_mapper() -> None:
    file = TOPOLOGIES / "triangle.yaml"
    disk = "disks: [{path: /dev/sdb, device_class: ssd, encrypted: true, osds: 2, mode: lvm}]"
    text = file.read_text().replace("disks: [/dev/sdb]", disk, 1) + OTHERS
    after, said = adapt_topology(text, {"dm_mod"})
    assert said == [
        "node1:/dev/sdb is used without `encrypted`",
        "node1:/dev/sdb is used without `osds`",
        "node1:/dev/sdb is used without `mode`",
        "storage pool fast is omitted",
    ]
    found = loads(after, file)
    assert [(disk.mode, disk.needs_lvm) for disk in found.nodes[0].disks] == [("auto", False)]
    assert {name: list(one.pools) for name, one in found.incus.projects.items()} == {"one": ["files"], "two": ["files"]}
    assert found.incus.projects["one"].profiles["quick"].devices == {}
    assert list(found.incus.profiles["slow"].devices) == ["data"]
