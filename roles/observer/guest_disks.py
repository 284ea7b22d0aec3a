"""Turn the nearly full file systems in the hosts' records into notes."""

from collections.abc import Iterator, Mapping

from meshctl.agent.observer.guest_disks import FIGURE, FULL, Usage
from meshctl.agent.observer.record import FILE, ObserverRecord
from meshctl.contract.condition import Finding, KnownIssue
from meshctl.topology import Topology

DISK_FULL = KnownIssue("instance-disk-full", f"A file system of an instance is {100 * FULL:.0f} % full.", advisory=True)


def notes(topology: Topology, records: Mapping[str, ObserverRecord]) -> Iterator[Finding]:
    """Yield a note for each instance with a nearly full file system."""
    fix = (
        "Delete files in the instance, or enlarge its disk. For an instance in the topology, raise the size under "
        f"`disks`, and run `meshctl bootstrap {topology.source}`."
    )
    for host, record in records.items():
        for fields in record.figures.get(FIGURE, ()):
            usage = Usage(fields["instance"], fields["path"], fields["used"])
            evidence = f"the file system {usage.path} of {usage.instance} is {100 * usage.used:.0f} % full"
            yield DISK_FULL.on(host, evidence, fix, f"cat {FILE}")
