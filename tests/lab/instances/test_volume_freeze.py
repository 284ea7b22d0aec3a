"""Incus may unmount a configuration volume at any moment while the guard empties its journal. The kernel is real."""

import fcntl
import os
import subprocess
from contextlib import ExitStack

import pytest

from meshctl.agent.guard.volumes import Volume
from meshctl.agent.system import System

pytestmark = pytest.mark.lab


def run(*argv, check=True):
    return subprocess.run(argv, capture_output=True, text=True, timeout=60, check=check)


def thaw(place):
    """Thaw a file system, and return whether it was frozen."""
    return run("fsfreeze", "--unfreeze", place, check=False).returncode == 0


def mount_new(cleanup, image, place):
    run("mkfs.ext4", "-q", image, "16M")
    device = run("losetup", "--find", "--show", image).stdout.strip()
    cleanup.callback(run, "losetup", "--detach", device)
    place.mkdir()
    run("mount", device, place)
    # The callbacks run in reverse order. A frozen file system can be thawed only while it is mounted.
    cleanup.callback(run, "umount", "--all-targets", device)
    cleanup.callback(thaw, place)
    cleanup.callback(run, "mount", device, place, check=False)
    return device


@pytest.fixture
def volume(tmp_path):
    """The volume is mounted inside another new file system, which stands for the host's disk."""
    with ExitStack() as cleanup:
        mount_new(cleanup, tmp_path / "host.img", tmp_path / "host")
        place = tmp_path / "host/vm"
        yield Volume(mount_new(cleanup, tmp_path / "vm.img", place), str(place), "vm", System())


def test_a_volume_that_is_unmounted_while_it_is_frozen_is_thawed(volume, monkeypatch):
    ioctl, unmounts = fcntl.ioctl, []

    def unmount_after_the_freeze(*arguments):
        ioctl(*arguments)
        if not unmounts:
            unmounts.append(run("umount", "--lazy", volume.mount_point))

    monkeypatch.setattr(fcntl, "ioctl", unmount_after_the_freeze)
    volume.empty_journal()
    assert not os.path.ismount(volume.mount_point)
    run("mount", volume.device, volume.mount_point)
    assert not thaw(volume.mount_point)


def test_the_disk_of_the_host_is_not_frozen_in_place_of_an_unmounted_volume(volume):
    run("umount", volume.mount_point)
    with pytest.raises(OSError, match=f"{volume.device} is no longer mounted"):
        volume.empty_journal()


def test_a_volume_that_a_killed_guard_has_left_frozen_is_thawed(volume):
    run("fsfreeze", "--freeze", volume.mount_point)
    volume.empty_journal()
    assert not thaw(volume.mount_point)
