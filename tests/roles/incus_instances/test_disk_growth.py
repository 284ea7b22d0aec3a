"""A growth that has failed between the block device and the file system is completed, or reported again."""

import pytest

from meshctl.errors import HostError
from meshctl.operations.instance import configured_entry, restart_instance
from meshctl.roles.incus_instances.growth import GROWING
from meshctl.roles.incus_instances.role import IncusInstancesRole
from tests.roles.incus_instances.instance_server import Incus, instance

ENTRY = "web: {disks: {root: 3GiB, data: {size: 2GiB, path: /srv}}}"
ROOT = "/var/lib/incus/storage-pools/remote/containers/web"
DATA = "/var/lib/incus/storage-pools/remote/custom/default_web_data"
SET, UNSET = f"incus config set web {GROWING}=data root", f"incus config unset web {GROWING}"


def cluster_with(root, data, growing="", **fields):
    devices = {
        "root": {"type": "disk", "path": "/", "pool": "remote", "size": root},
        "data": {"type": "disk", "path": "/srv", "pool": "remote", "source": "web_data"},
    }
    host = Incus(instance({GROWING: growing} if growing else {}, devices, **fields))
    host.on(f"findmnt * {ROOT}", "ext4 / /dev/rbd0\n").on(f"findmnt * {DATA}", "xfs / /dev/rbd1\n")
    return host.on("resize2fs *").on("xfs_growfs *").on("btrfs *").with_volume("web_data", {"size": data})


async def test_a_growth_that_succeeds_leaves_no_record():
    host = await cluster_with("1GiB", "1GiB").apply(ENTRY)
    assert (host.ran[0], host.ran[-1], len(host.ran)) == (SET, UNSET, 4)


async def test_a_growth_that_fails_stays_recorded():
    host = cluster_with("1GiB", "1GiB").on("incus config edit *", status=1, stderr="Error: Could not grow")
    with pytest.raises(HostError, match="Could not grow"):
        await host.apply(ENTRY)
    assert SET in host.ran
    assert UNSET not in host.ran


async def test_the_next_run_grows_the_file_systems_that_incus_skips():
    host = await cluster_with("1GiB", "2GiB", "data root").apply(ENTRY)
    assert host.ran == ["incus config edit web", f"xfs_growfs {DATA}", "resize2fs /dev/rbd0", UNSET]


async def test_the_next_run_and_the_gate_fail_while_the_file_system_does_not_grow():
    host = cluster_with("3GiB", "2GiB", "root").on("resize2fs *", status=1, stderr="Permission denied to resize")
    with pytest.raises(HostError, match="the disk root of web does not grow: Permission denied"):
        await host.apply(ENTRY)
    assert UNSET not in host.ran
    cluster = host.cluster(ENTRY)
    (problem,) = await IncusInstancesRole(cluster.topology).verify(cluster)
    assert (problem.what, problem.seen) == ("the instance web has not finished growing its disks", "root")


async def test_a_restart_completes_the_growth_too():
    host = cluster_with("3GiB", "2GiB", "root")
    cluster = host.cluster(ENTRY)
    await restart_instance(configured_entry(cluster.topology, "web"), cluster)
    assert host.ran[-3:] == ["incus start -q web", "resize2fs /dev/rbd0", UNSET]


async def test_the_record_of_a_stopped_container_is_kept():
    host = await cluster_with("3GiB", "2GiB", "root", status="Stopped").apply("web: {running: false}")
    assert (host.ran, host.notes) == ([], ["the disks of web finish growing in a bootstrap in which it runs"])


@pytest.mark.parametrize(
    ("mount", "commands"),
    [
        ("btrfs / /dev/rbd0", [f"btrfs filesystem resize max {ROOT}"]),
        ("btrfs /containers/web /dev/sdc[/containers/web]", []),
        ("zfs / tank/containers/web", []),
        ("", []),
    ],
    ids=["own device", "subvolume", "dataset", "directory"],
)
async def test_only_a_file_system_on_its_own_device_is_grown(mount, commands):
    host = cluster_with("3GiB", "2GiB", "root").on(f"findmnt * {ROOT}", mount, status=0 if mount else 1)
    assert (await host.apply(ENTRY)).ran == [*commands, UNSET]
