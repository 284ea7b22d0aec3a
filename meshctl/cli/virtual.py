# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Refuse the commands that replace or remove OSDs, which cannot handle OSDs in virtual machines."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from meshctl.topology import Topology


def refuse_vm_disks(topology: "Topology", command: str) -> None:
    """Raise RefusedError where a disk has `vm`: its OSD stops and starts with its machine, not with its host's Ceph."""
    from meshctl.errors import RefusedError

    for node in topology.nodes:
        for disk in node.vm_disks:
            raise RefusedError(
                node.name,
                f"{disk.path} has its OSD in a virtual machine, and `meshctl {command}` can't stop or move that safely",
                advice="roles/ceph_vm/README.md says how to do it by hand.",
            )
