"""The stages that build the cluster and start the workload."""

from tests.kernel.cluster import CONTAINERS, KERNEL, WRITER

POOL = "/var/lib/incus/storage-pools/shared"

_LIMITED = "-c limits.cpu.allowance=15ms/100ms"
"""Without a limit, the workload takes so much of an emulated CPU that its host misses the heartbeats of Incus."""

_FUSE = f"""[Unit]
Description=CephFS for Incus on a host whose kernel may lack it
After=frr.service ceph-mon.target ceph-osd.target ceph-mds.target
Before=incus.service

[Service]
ExecStartPre=mkdir -p {POOL}
ExecStart=ceph-fuse -f --client_fs shared {POOL}
ExecStopPost=-umount --lazy {POOL}
Restart=always
RestartSec=5
TimeoutStopSec=10

[Install]
WantedBy=multi-user.target
"""
_SKIP_CONTAINERS = f"""UPDATE storage_pools_nodes SET state = 1
    WHERE storage_pool_id = (SELECT id FROM storage_pools WHERE name = 'shared')
    AND node_id != (SELECT id FROM nodes WHERE name = '{KERNEL}')"""  # noqa: S608  (a constant)


def bootstrap(cluster):
    """The cluster is built, and the host with its own kernel has no stand-ins."""
    cluster.meshctl("bootstrap", "--yes")
    assert not cluster.on_kernel("dpkg-divert --list | grep '^local' || true")
    assert "system@ovs-system" in cluster.on_kernel("ovs-appctl dpif/show")
    assert "genev_sys_6081" in cluster.on_kernel("ip -br link")
    return f"Linux {cluster.on_kernel('uname -r').strip()} with the kernel's Open vSwitch"


def guests(cluster):
    """A container writes to its root disk, an RBD volume and a CephFS volume through the kernel's clients."""
    _create_cephfs_pool(cluster)
    cluster.workload.launch(WRITER, f"--target {KERNEL} {_LIMITED}", volumes={"data": "remote", "files": "shared"})
    assert "files" in cluster.workload.guests[WRITER].disks, "the later stages would not check CephFS"
    cluster.write_through_kernel()
    return f"{cluster.workload.history.acknowledged()} records"


def _create_cephfs_pool(cluster):
    """Create a pool on CephFS that the containers mount with ceph-fuse, so that they can take over the writer.

    Incus mounts CephFS only with the kernel, and the lab's machine may lack that driver. Incus accepts an existing
    mount on a member that has created the pool, so the containers are recorded as such members.
    """
    for host in (*CONTAINERS, KERNEL):
        cluster.on_container(f"incus storage create shared cephfs source=shared --target {host}")
    cluster.on_container("incus admin sql global -", given=_SKIP_CONTAINERS)
    for host in CONTAINERS:
        unit = "cat >/etc/systemd/system/cephfs-pool.service && systemctl enable --now cephfs-pool"
        cluster.lab.ssh(host, unit, given=_FUSE)
        cluster.wait_for(host, f"CephFS on {host}", f"mountpoint {POOL}")
    cluster.on_kernel("incus storage create shared cephfs")
