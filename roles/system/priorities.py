"""Keep the cluster's daemons running when guests use up the CPU or the memory of their host.

Each container is a cgroup at the top of the tree, and has the same CPU weight as all of `system.slice`. The daemons on
which every guest's disk and network depend therefore get a slice of their own. A higher weight for `system.slice` would
also let backups and virtual machines, which run in the cgroup of Incus, starve the containers.

A running daemon gets these settings at its next start.
"""

from meshctl.host.base import File, Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.incus.reservation import reservation
from meshctl.services.systemd.resident import unit_file
from meshctl.services.systemd.units import reload_if_stale, units
from meshctl.topology import Node, Topology

SLICE = "meshctl.slice"
CPU_WEIGHT = 2000
"""The weight of twenty containers. With the highest weight, Ceph's recovery could starve Incus and the guests."""
MEMORY = f"{unit_file(SLICE)}.d/memory.conf"
"""The drop-in that depends on the size of the host's memory."""
CONTAINERS = "/usr/share/lxc/config/common.conf.d/50-meshctl.conf"
"""A file that Incus includes in the configuration of every container."""

# Without default dependencies, the slice outlives the network at a shutdown, as Open vSwitch must.
_SLICE = f"""[Unit]
Description=The daemons that serve the guests' disks and networks (meshctl)
DefaultDependencies=no
Before=slices.target

[Slice]
CPUWeight={CPU_WEIGHT}
"""

# With -900, the kernel ends such a daemon only if it uses nine tenths of the memory, or if no other process is left.
_ESSENTIAL = f"Slice={SLICE}\nOOMScoreAdjust=-900\n"
_PROTECTED = "OOMScoreAdjust=-500\n"

_SETTINGS = {
    "ceph-mds@.service": _ESSENTIAL,
    "ceph-mon@.service": _ESSENTIAL,
    "ceph-osd@.service": _ESSENTIAL,
    "chrony.service": _ESSENTIAL,
    "frr.service": _ESSENTIAL,
    "ovn-controller.service": _ESSENTIAL,
    "ovn-northd.service": _ESSENTIAL,
    "ovn-ovsdb-server-nb.service": _ESSENTIAL,
    "ovn-ovsdb-server-sb.service": _ESSENTIAL,
    "ovs-vswitchd.service": _ESSENTIAL,
    "ovsdb-server.service": _ESSENTIAL,
    "ceph-mgr@.service": _PROTECTED,
    "ceph-radosgw@.service": _PROTECTED,
    # By default, systemd would stop Incus when the kernel has ended one of its virtual machines.
    "incus.service": _PROTECTED + "OOMPolicy=continue\n",
}
_LOADED = (SLICE, *(unit.replace("@.service", "@*") for unit in _SETTINGS))


def files() -> Files:
    """Return the slice, the daemons' drop-ins, and the file that keeps containers from inheriting Incus' protection."""
    drop_ins = {
        f"{unit_file(unit)}.d/meshctl-priority.conf": _file(f"[Service]\n{settings}")
        for unit, settings in _SETTINGS.items()
    }
    return {unit_file(SLICE): _file(_SLICE), **drop_ins, CONTAINERS: _file("lxc.proc.oom_score_adj = 0\n")}


def memory_files(topology: Topology, node: Node, total: int) -> Files:
    """Return the drop-in that keeps the kernel from swapping out or dropping the memory that the daemons reserve."""
    return {MEMORY: _file(f"[Slice]\nMemoryMin={reservation(topology, node).of(total)}\n")}


async def is_stale(host: Host) -> bool:
    """Return whether systemd has loaded one of the units before its files were changed."""
    return any(unit.stale for unit in (await units(host, *_LOADED)).values())


async def load(host: Host) -> None:
    """Make systemd read the files, if a unit that it has loaded is still older than they are."""
    await reload_if_stale(host, *_LOADED, reason="the daemons would start without their priority over guests")


def _file(content: str) -> File:
    return text(f"# {HEADER}\n{content}")
