"""What Incus waits for at boot."""

from dataclasses import replace

from meshctl.roles.incus import ceph_wait
from tests.roles import golden


def command(topology) -> str:
    (unit,) = ceph_wait.files(topology).values()
    return "\n".join(line for line in unit.content.decode().splitlines() if line.startswith("ExecStart"))


def test_it_waits_for_the_image_that_incus_looks_for() -> None:
    triangle = golden.topology("triangle")
    other = replace(triangle, ceph=triangle.ceph.model_copy(update={"pool": "fast"}))
    assert " rbd --id incus info fast/incus_fast " in command(other)


def test_it_does_not_wait_for_osds_that_it_has_to_start_itself() -> None:
    triangle = golden.topology("triangle")
    first, *others = triangle.nodes
    virtual = replace(triangle, nodes=(replace(first, disks=(), vm_disks=first.disks), *others))
    assert command(virtual) == "ExecStart=/bin/true"
