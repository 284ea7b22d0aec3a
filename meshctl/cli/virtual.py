# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Refuse to remove OSDs in a cluster that runs any OSD inside a virtual machine."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from meshctl.topology import Topology


def refuse_vm_disks(topology: "Topology", command: str) -> None:
    """Raise RefusedError if any OSD runs in a virtual machine.

    The command manages OSDs through the host's Ceph services, which do not control an OSD in a virtual machine.
    """
    from meshctl.errors import RefusedError

    for node in topology.nodes:
        for disk in node.vm_disks:
            raise RefusedError(
                node.name,
                f"the OSD of {disk.path} runs in a VM, which `meshctl {command}` cannot safely stop or move",
                advice="See docs/how-to/storage.md for the manual procedure.",
            )
