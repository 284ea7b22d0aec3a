"""The stage that backs up and restores a container whose disks the kernel's RBD client writes."""

import tempfile
from pathlib import Path

from tests.kernel.cluster import CONTAINERS, KERNEL
from tests.lab.guests import IMAGE
from tests.lab.nas import Nas, write_key

NAME, VOLUME = "saved", "saved_data"

_CREATE = f"""set -e; exec </dev/null
incus storage volume create remote {VOLUME} size=64MiB
incus create -q box {NAME} -d root,size=256MiB --target {CONTAINERS[0]}
incus storage volume attach remote {VOLUME} {NAME} {VOLUME} /data
"""
_SUMS = "sha256sum /root/a /data/a"
_OVERWRITE = f"""set -e
for file in /root/a /data/a; do
    dd if=/dev/urandom of=$file bs=1M count=6 iflag=fullblock conv=notrunc,fsync 2>/dev/null
done
{_SUMS}
"""


def backup(cluster):
    """A container on the kernel's RBD client is backed up, overwritten in place and backed up. Both states return."""
    if "box" not in cluster.on_container("incus image list -f csv -c l").split():
        cluster.on_container("sh -s default box box", given=IMAGE)
    cluster.on_container(_CREATE)
    cluster.wait_for(CONTAINERS[0], f"the move to {KERNEL}", f"incus move {NAME} --target {KERNEL}")
    _start(cluster)
    with tempfile.TemporaryDirectory() as directory:
        nas = Nas(cluster.lab, Path(directory))
        with nas.serving():
            reports = _save_and_restore(cluster, nas, nas.url(nas.directory.name))
    _delete(cluster)
    first, second = (one["read"] >> 20 for one in reports)
    return f"equal checksums of both states; the backups read {first} and {second} MiB"


def _save_and_restore(cluster, nas, url):
    """Return the reports of the two backups."""
    recipient, checksums, reports = write_key(nas.directory), [], []
    for _ in range(2):
        checksums.append(_in_container(cluster, _OVERWRITE))
        cluster.say("meshctl backup")
        reports.append(nas.run("backup", f"--out={url}", f"--to={recipient}", f"--only={NAME}"))
    assert checksums[0] != checksums[1]
    for point, expected in zip(nas.run("repository list", url)["backups"], reversed(checksums), strict=True):
        _delete(cluster)
        cluster.say(f"meshctl restore-backup --at {point['at']}")
        nas.run("restore-backup", url, f"--only={NAME}", f"--at={point['at']}")
        _start(cluster)
        assert _in_container(cluster, _SUMS) == expected, f"the backup of {point['at']} differs"
    assert reports[1]["read"] < reports[0]["read"], "the second backup has skipped nothing"
    return reports


def _start(cluster):
    cluster.on_kernel(f"incus start {NAME}")
    mapped = cluster.on_kernel("cat /sys/bus/rbd/devices/*/name").split()
    assert {f"container_{NAME}", f"custom_default_{VOLUME}"} <= set(mapped), mapped


def _in_container(cluster, script):
    return cluster.on_kernel(f"incus exec -T {NAME} -- sh", given=script)


def _delete(cluster):
    cluster.on_kernel(f"incus delete --force {NAME}")
    cluster.on_container(f"incus storage volume delete remote {VOLUME}")
