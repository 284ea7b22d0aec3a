"""OSDs in virtual machines."""

from collections import Counter
from collections.abc import Iterator

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.storage import Disk

_USUAL = Disk(path="/dev/sda")
_OF_HOSTS = ("mode", "db", "encrypted", "osds", "primary_affinity")


@rule(Severity.ERROR)
def vm_disk(topology: Topology) -> Iterator[Hit]:
    """A disk with `vm` has none of the options of a host's own disks, and a host has only one of the two kinds.

    With an empty disk of the host at hand, an OSD whose virtual machine is off would be taken for lost.
    """
    for node in topology.nodes:
        if node.vm_disks and node.disks:
            yield ("nodes", node.name, "disks"), f"{node.name} has disks with `vm` and others; state it for all or none"
            continue
        for i, disk in enumerate(node.vm_disks):
            where = ("nodes", node.name, "disks", i)
            for key in _OF_HOSTS:
                if getattr(disk, key) != getattr(_USUAL, key):
                    yield (*where, key), f"`{key}` is for disks of the host, not of a virtual machine"


@rule(Severity.ERROR)
def vm_address(topology: Topology) -> Iterator[Hit]:
    """The address of a virtual machine with an OSD is its own, and advertised from its host.

    The host has a route to it, which the others learn by `ospf.redistribute`. Its packages come through the uplink.
    """
    counts = Counter(disk.vm for disk in topology.vm_disks)
    for node in topology.nodes:
        for i, disk in enumerate(node.vm_disks):
            where = ("nodes", node.name, "disks", i, "vm")
            if counts[disk.vm] > 1 or disk.vm in topology.loopback_addresses:
                yield where, f"{disk.vm} is used twice"
            if not any(disk.vm in prefix for prefix in topology.ospf.redistribute if disk.vm):
                yield where, f"{disk.vm} is in no prefix of ospf.redistribute, so no other host would find it"
            if not topology.uplink:
                yield where, "a virtual machine gets its packages through the uplink, and there is none"
