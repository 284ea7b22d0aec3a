"""What this machine's kernel can't rehearse, found by trying it where it does no harm."""

import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from meshctl.lab.network.kernelnet import has_generic_netlink
from meshctl.lab.network.netns import call_in_new
from meshctl.lab.proc import run

_PROBE_SECONDS = 10


@dataclass(frozen=True, slots=True)
class Probe:
    """A question to the kernel, and what a lab lacks if the answer is no."""

    without: str
    module: str
    works: Callable[[], bool]


def _link(how: str) -> Callable[[], bool]:
    lines = f"link add nic type veth peer name far\nlink add {how}\n"
    return lambda: _in_scratch_network(["ip", "-batch", "-"], lines)


def _netem() -> bool:
    argv = ["tc", "qdisc", "add", "dev", "lo", "root", "netem", "delay", "1ms"]
    return shutil.which("tc") is not None and _in_scratch_network(argv, "")


def _listed(place: str, word: str) -> Callable[[], bool]:
    return lambda: word in Path(place).read_text().split()


PROBES = (
    Probe(
        "no Open vSwitch in the kernel: the hosts' switches run in user space, which is slower",
        "openvswitch",
        lambda: has_generic_netlink("ovs_datapath"),
    ),
    Probe("no CephFS mounts by the kernel", "ceph", _listed("/proc/filesystems", "ceph")),
    Probe("no btrfs", "btrfs", _listed("/proc/filesystems", "btrfs")),
    Probe("no ZFS", "zfs", _listed("/proc/filesystems", "zfs")),
    Probe("no bonding of NICs", "bonding", _link("probe type bond")),
    Probe("no VLANs on NICs", "8021q", _link("link nic name probe type vlan id 5")),
    Probe("no VXLAN", "vxlan", _link("probe type vxlan id 5 dstport 4789")),
    Probe("no macvlan, hence no VRRP addresses", "macvlan", _link("link nic name probe type macvlan")),
    Probe("no dummy interfaces", "dummy", _link("probe type dummy")),
    Probe("no delays and random losses on cables (netem)", "sch_netem", _netem),
)

# By design of the lab, on every machine.
ALWAYS = (
    "all hosts share this machine's clock and kernel: no clock skew, no kernel upgrade, no kernel crash",
    "disks are files on loop devices: their speed and SMART data mean nothing",
    "no device mapper, which would show the hosts this machine's own volumes: no LVM, no encrypted disks, raw OSDs",
    "no KVM and no PCI passthrough: virtual machines are emulated, and only on x86-64",
)


def loads_modules() -> bool:
    """Whether this machine's kernel has modules at all."""
    return Path("/proc/modules").exists()


async def missing() -> list[str]:
    """One sentence for everything that a real cluster may have and a lab on this machine can't; loads no module."""
    return [*(probe.without for probe in await _lacking()), *ALWAYS]


async def lacking() -> frozenset[str]:
    """The kernel's modules that hosts of a lab on this machine have to do without."""
    return frozenset({"dm_mod", *(probe.module for probe in await _lacking())})


async def _lacking() -> list[Probe]:
    return [probe for probe in PROBES if not (await _offered(probe.module) or probe.works())]


def kernel_has_ovs() -> bool:
    """Tell whether Open vSwitch's kernel datapath is there; the kernel loads its module when it is asked."""
    return has_generic_netlink("ovs_datapath")


async def _offered(module: str) -> bool:
    """Whether the kernel could load it, as it does by itself when a host uses it."""
    if not shutil.which("modprobe"):
        return False
    return not await run(["sh", "-c", 'modprobe --dry-run --quiet "$1" || echo no', "sh", module])


def _in_scratch_network(argv: list[str], stdin: str) -> bool:
    """Tell whether the program succeeds in a new network namespace."""

    def attempt() -> bool:
        done = subprocess.run(argv, input=stdin, text=True, capture_output=True, check=False, timeout=_PROBE_SECONDS)
        return done.returncode == 0

    return call_in_new(attempt)
