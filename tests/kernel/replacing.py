"""The stages that replace the host with its own kernel."""

import shutil
import subprocess

from meshctl.lab.names import paths
from tests.kernel.cluster import CONTAINERS, KERNEL, LONG, SPARE, SPARE_ADDRESS, WRITER
from tests.kernel.fencing import REJECTED, check_silenced, last_records, paused, prepare_loss, rejected_requests

_FINGERPRINT = "ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub | cut -d ' ' -f 2"
_PLUGS = {"node3:eth1": "eth2", "node1:eth2": "eth1"}
"""The ports of the neighbours, and the NICs of the host to which they lead."""


def moved_disk(cluster):
    """`replace` starts the encrypted OSD on a disk that was moved into the new machine."""
    before, disk = _osds(cluster), paths(cluster.lab.name).host(KERNEL).disks / "disk0.img"
    cluster.hardware("power-off", KERNEL)
    pulled = shutil.move(disk, paths(cluster.lab.name).base / "pulled.img")
    cluster.hardware("renew", KERNEL)
    # QEMU keeps the file open, so this plugs the disk into the running machine, and saves a second boot.
    subprocess.run(["cp", "--sparse=always", pulled, disk], check=True, timeout=LONG)
    cluster.on_kernel("blockdev --flushbufs /dev/vdb && udevadm trigger --settle --action=add /dev/vdb")
    cluster.wait_for(KERNEL, "LVM to activate the OSD's volume", "dmsetup ls | grep osd--block")
    cluster.meshctl("replace", *_replace_options(cluster, KERNEL))
    cluster.wait_until_healthy()
    assert _osds(cluster) == before
    cluster.check_writer()
    return f"all {len(before)} OSDs have kept their IDs and UUIDs"


def _osds(cluster):
    return {osd["osd"]: osd["uuid"] for osd in cluster.daemons.ceph("node1", "osd dump")["osds"]}


def _replace_options(cluster, machine):
    return KERNEL, "--yes", KERNEL, f"--host-key={cluster.lab.ssh(machine, _FINGERPRINT).strip()}"


def running_machine(cluster):
    """`replace` refuses while the old machine is in the mesh. Once it is replaced, none of its writes arrives."""
    _delete_cephfs_pool(cluster)
    prepare_loss(cluster)
    cluster.on_kernel("dmesg --clear")
    old_copy = cluster.workload.guests[WRITER].boot
    with cluster.edited_topology() as topology:
        topology["nodes"][KERNEL] = {"address": SPARE_ADDRESS}
    refused = cluster.lab.call("replace", cluster.lab.topology, *_replace_options(cluster, SPARE), timeout=LONG)
    assert (refused.returncode, "still running" in refused.stderr + refused.stdout) == (6, True), refused
    cluster.check_writer()
    with paused(cluster):  # A host that notices its isolation would kill the old copy itself.
        _move_cables(cluster, SPARE)
        cluster.meshctl("replace", *_replace_options(cluster, SPARE))
        cluster.check_writer(restarted=True, down=[KERNEL])
        acknowledged = last_records(cluster, old_copy)
        for host in CONTAINERS:  # They would fence the address when the new machine is switched off.
            cluster.lab.ssh(host, "systemctl stop meshctl-healing")
        cluster.hardware("power-off", SPARE)
        _move_cables(cluster, KERNEL)
    cluster.wait_for(KERNEL, "a rejected write", f"dmesg | grep ' write .*{REJECTED}'")
    assert not cluster.daemons.is_fenced(KERNEL, "node1"), "the fence of the address hides those of the old clients"
    cluster.check_writer(down=[KERNEL])
    check_silenced(cluster, old_copy, acknowledged)
    return f"Ceph rejected {len(rejected_requests(cluster))} requests of the old machine"


def _delete_cephfs_pool(cluster):
    """Delete the pool on CephFS. The new machine is a container, whose kernel may lack the driver for joining it."""
    writer = cluster.workload.guests[WRITER]
    cluster.on_container(f"incus stop {WRITER} && incus config device remove {WRITER} files && incus start {WRITER}")
    writer.disks = tuple(disk for disk in writer.disks if disk != "files")
    for host in CONTAINERS:
        cluster.lab.ssh(host, "systemctl disable --now cephfs-pool")
    cluster.on_kernel(f"incus storage volume delete shared {WRITER}_files && incus storage delete shared")


def _move_cables(cluster, machine):
    for port, nic in _PLUGS.items():
        cluster.hardware("replug", port, f"{machine}:{nic}")
