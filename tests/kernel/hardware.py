"""The stages that need udev, AppArmor, VLANs, the device mapper or a clock of the host's own."""

import json
import subprocess
import time

from meshctl.lab.names import paths
from meshctl.topology.lans import patch_port
from tests.kernel.cluster import CONTAINERS, KERNEL, LONG, SPARE, WRITER
from tests.lab.advice import follow
from tests.life.checker import wait_until_none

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

_TAGGING = """systemctl start openvswitch-switch
ovs-vsctl --may-exist add-br trunk -- set bridge trunk datapath_type=netdev -- --may-exist add-port trunk eth0 \\
    -- --may-exist add-port trunk {0} tag=20 -- set interface {0} type=internal"""
"""The lab's machine may lack VLAN interfaces, so Open vSwitch tags the frames of the containers in userspace."""
_MARKER = "a text that an encrypted disk must not show"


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
    assert not (faults := _clock_faults(cluster)), faults
    cluster.check()
    return found["evidence"]


def time_server(cluster):
    """A wrong clock is stepped when a time server answers, although chronyd has used up its own steps."""
    cluster.on_kernel("date --set='+2 minutes'")
    cluster.wait_for(KERNEL, "chronyd to notice", "chronyc tracking | grep 'System time *: 1[01][0-9]'")
    began = time.monotonic()
    cluster.on_container("chronyc local stratum 3")
    try:
        wait_until_none(lambda: _clock_faults(cluster), 120, pause=5)  # Slewing would take 24 minutes.
    finally:
        cluster.on_container("systemctl restart chrony")
    seconds = time.monotonic() - began
    cluster.check()
    return f"the clock was right after {seconds:.0f} s"


def _clock_faults(cluster):
    before, there, after = time.time(), float(cluster.on_kernel("date +%s.%N")), time.time()
    return [] if before - 1 < there < after + 1 else [f"the clock is still {there - after:.0f} s wrong"]


def vlan(cluster):
    """A container in a `lan` network with a VLAN reaches a router in that VLAN, and no router in another one."""
    cluster.write_through_kernel()
    for host in (SPARE, *CONTAINERS):
        cluster.lab.ssh(host, _TAGGING.format("router" if host == SPARE else patch_port("tagged")))
    cluster.lab.ssh(SPARE, "ip address replace 192.0.2.1/24 dev router && ip link set router up")
    with cluster.temporary_topology():
        with cluster.edited_topology() as topology:
            network = {"type": "lan", "nic": "eth0", "vlan": 20, "gateway": "192.0.2.1/24"}
            topology["incus"] = topology.get("incus", {}) | {"networks": {"tagged": network}}
        cluster.meshctl("bootstrap", "--yes", "--only", "incus_network", "lan")
        cluster.on_kernel(f"incus network attach tagged {WRITER} tagged tagged")
    inside = f"nsenter --net --target $(incus list -f csv -c p {WRITER})"
    cluster.on_kernel(f"{inside} sh -c 'ip address replace 192.0.2.2/24 dev tagged && ip link set tagged up'")
    cluster.wait_for(SPARE, "the container's answer", "ping -c1 -W5 192.0.2.2")
    cluster.lab.ssh(SPARE, "ovs-vsctl set port router tag=21 && sleep 2 && ! ping -c3 -W5 192.0.2.2")
    cluster.on_kernel(f"incus config device remove {WRITER} tagged")
    for host in CONTAINERS:
        cluster.lab.ssh(host, "ovs-vsctl del-br trunk")
    cluster.meshctl("bootstrap", "--yes", "--only", "lan")
    cluster.on_container("incus network delete tagged")
    cluster.hardware("renew", SPARE)
    cluster.check()
    return "the container answered in VLAN 20, and not in VLAN 21"


def encrypted_osd(cluster):
    """An encrypted OSD stores data that its disk does not show, and `status` and `plan` accept the host."""
    cluster.move_writer(CONTAINERS[0])  # The emulated CPU cannot serve both the writer and a new OSD.
    with cluster.edited_topology() as topology:
        topology["nodes"][KERNEL]["disks"] = [{"path": "/dev/sdb", "encrypted": True}]
    cluster.meshctl("bootstrap", "--yes")
    cluster.wait_until_healthy()
    store = f"for n in $(seq 20); do yes '{_MARKER}' | head -c 64K | rados -p incus put marker$n -; done"
    cluster.on_container(store)
    osd = cluster.on_container(f"ceph osd ls-tree {KERNEL}").strip()
    placed = "for n in $(seq 20); do ceph -f json osd map incus marker$n; echo; done"
    stored = sum(int(osd) in json.loads(line)["acting"] for line in cluster.on_container(placed).split("\n") if line)
    assert stored, f"osd.{osd} has none of the objects"
    assert (_shows_marker(cluster, "node1"), _shows_marker(cluster, KERNEL)) == (True, False)
    cluster.say("checking status and plan")
    cluster.checker.check_reported_healthy()
    cluster.check_writer()
    return f"osd.{osd} has {stored} of 20 objects, and its disk shows none"


def _shows_marker(cluster, host):
    disk = paths(cluster.lab.name).host(host).disks / "disk0.img"
    return not subprocess.run(["grep", "-qaFz", _MARKER, disk], check=False, timeout=LONG).returncode
