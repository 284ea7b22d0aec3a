"""The stages that need udev, AppArmor or a clock of the host's own."""

import json
import time

from tests.kernel.cluster import KERNEL, LONG
from tests.lab.advice import follow

_LABEL = "/dev/disk/by-partlabel/meshctl-ceph"
_PARTITION = "parted --script {} mklabel gpt mkpart meshctl-ceph 1MiB 60MiB && udevadm settle"
_MACHINE = "firmware"
_DEFINITION = {
    "config": {
        "security.secureboot": "false",
        "security.csm": "true",
        "limits.memory": "256MiB",
        "raw.qemu": "-cpu qemu64",
        "raw.qemu.conf": '[machine]\naccel = "tcg"\n[device "qemu_gpu"]\ndriver = "virtio-gpu-pci"\n',
    },
    "devices": {"root": {"type": "disk", "path": "/", "pool": "remote", "size": "1GiB"}},
}
"""A guest with KVM crashes the QEMU that emulates its host, so this one is emulated too, and uses the faster BIOS."""


def partition_label(cluster):
    """A guest's partition does not take the path of the host's disk, and `--wipe` refuses to erase it."""
    cluster.on_container("rbd create --size 64M incus/labelled")
    cluster.on_kernel(_PARTITION.format("/dev/vdb"))
    guest_disk = cluster.on_kernel("rbd --id incus map incus/labelled").strip()
    try:
        cluster.on_kernel(_PARTITION.format(guest_disk))
        with_own_disk = cluster.on_kernel(f"readlink -f {_LABEL}").strip()
        cluster.on_kernel("wipefs --quiet --all /dev/vdb && blkdiscard --force /dev/vdb && udevadm settle")
        assert cluster.on_kernel(f"echo guest >{guest_disk}p1; readlink -f {_LABEL}").strip() == f"{guest_disk}p1"
        refusal = _wipe_labelled_disk(cluster)
        content = cluster.on_kernel(f"head -c 5 {guest_disk}p1")
    finally:
        cluster.on_kernel(f"rbd unmap {guest_disk}")
        cluster.on_container("rbd rm incus/labelled")
    assert (with_own_disk, content) == ("/dev/vdb1", "guest"), f"{_LABEL} was {with_own_disk}; --wipe left {content!r}"
    assert "RBD image" in refusal, refusal
    return f"{_LABEL} stays {with_own_disk}"


def _wipe_labelled_disk(cluster):
    """Ask meshctl to wipe the disk with the label, and return its messages."""
    with cluster.temporary_topology():
        with cluster.edited_topology() as topology:
            topology["nodes"][KERNEL]["disks"] = [_LABEL]
        wipe = ("--wipe", f"{KERNEL}:{_LABEL}", "--only", "wipe", "--yes")
        done = cluster.lab.call("bootstrap", cluster.lab.topology, *wipe, timeout=LONG)
    return done.stdout + done.stderr


def apparmor(cluster):
    """A virtual machine is confined by AppArmor, and its firmware reads its disk from Ceph."""
    cluster.on_container(f"incus create -q {_MACHINE} --empty --vm --target {KERNEL}", given=json.dumps(_DEFINITION))
    try:
        cluster.on_kernel(f"incus start {_MACHINE}")
        profile = cluster.on_kernel(f"cat /proc/$(cat /run/incus/{_MACHINE}/qemu.pid)/attr/current").strip()
        assert profile.startswith(f"incus-{_MACHINE}_"), profile
        assert profile.endswith("(enforce)"), profile
        # The firmware says "could not read the boot disk" if the read fails.
        cluster.wait_for(KERNEL, "the firmware", f"incus console --show-log {_MACHINE} | grep -a 'not a bootable disk'")
    finally:
        cluster.on_kernel(f"incus delete --force {_MACHINE}")
    cluster.check()
    return f"QEMU ran under the profile {profile}"


def clock(cluster):
    """`doctor` reports a clock that is two minutes wrong, and its advice corrects it."""
    cluster.on_kernel("date --set='+2 minutes'")
    cluster.wait_for(KERNEL, "chronyd to notice", "chronyc tracking | grep 'System time *: 1[01][0-9]'")
    found = cluster.diagnosis("clock-skew")
    assert f"on {KERNEL}." in found["fix"]
    follow(cluster.lab, KERNEL, found["fix"])
    before, there, after = time.time(), float(cluster.on_kernel("date +%s.%N")), time.time()
    assert before - 1 < there < after + 1, f"the clock is still {there - after:.0f} s wrong"
    cluster.check()
    return found["evidence"]
