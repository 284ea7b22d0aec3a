"""The rules by which a host chooses the mounts, processes and cgroups that it closes."""

import signal

import pytest

from meshctl.agent import release
from tests.fakes.kernel import POOL, Kernel
from tests.fakes.system import SimulatedSystem


@pytest.fixture
def host(tmp_path):
    handler = signal.getsignal(signal.SIGTERM)
    yield Kernel(tmp_path)
    signal.signal(signal.SIGTERM, handler)


def test_incus_does_not_stay_frozen_when_the_program_is_terminated(host):
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    host._rbd = lambda *_: signal.raise_signal(signal.SIGTERM)
    with pytest.raises(SystemExit, match="1"):
        release.main(host)
    assert host.commands[-1].endswith("--signal=KILL incus.service")


@pytest.mark.parametrize(
    ("mount", "options"),
    [
        (f"/dev/rbd0 {POOL}/custom/data ext4", ["--lazy --no-canonicalize"]),
        (f"admin@.fs=/ {POOL}/custom/files ceph", ["--lazy --force --no-canonicalize"]),
        ("/dev/sdc /var/lib/incus/storage-pools/local btrfs", []),
        ("/dev/rbd9 /srv/of-the-owner ext4", []),
        ("admin@.fs=/ /srv/of-the-owner ceph", []),
    ],
)
def test_only_volumes_of_incus_on_ceph_are_unmounted(host, mount, options):
    host.write("/proc/self/mounts", f"{mount} rw 0 0\n")
    release.close_disks(host)
    unmounted = [command for command in host.commands if command.startswith("umount")]
    assert unmounted == [f"umount {one} {mount.split()[1]}" for one in options]


def test_a_container_on_a_local_pool_keeps_running(host):
    host.container("scratch", 300, on_ceph=False)
    host.write("/proc/self/mounts", "/dev/sdc /var/lib/incus/storage-pools/local/containers/scratch ext4 rw 0 0\n")
    release.close_disks(host)
    assert release.running_containers(host) == {"scratch"}


@pytest.mark.parametrize(
    ("second_mount", "left"),
    [("0:51 / /srv rw - ceph", []), ("0:50 /a /srv rw - ceph", ["CephFS"]), ("8:1 /a /srv rw - ext4", ["CephFS"])],
    ids=["the second client", "a bind mount of the first", "another file system"],
)
def test_each_cephfs_client_needs_a_mount_of_its_own(host, second_mount, left):
    for client in ("ceph-1", "ceph-2"):
        host.write(f"/sys/class/bdi/{client}/uevent", "")
    host.write("/proc/1/mountinfo", f"30 1 0:50 / /mnt rw - ceph x=/ rw\n31 1 {second_mount} x=/ rw\n")
    assert release.list_open_disks(host) == left


def test_a_container_without_processes_does_not_run(host):
    host.container("web", 200)
    host.write("/sys/fs/cgroup/lxc.payload.web/cgroup.events", "populated 0")
    assert (release.running_containers(host), host.commands) == (set(), [])


def test_it_is_no_error_that_no_container_has_a_monitor_of_incus(host):
    def pgrep_without_a_match(*_argv, check=True):
        if check:
            raise OSError("pgrep exited with 1")
        return ""

    host.container("db", 400, on_ceph=False, manager="/var/snap/lxd")
    host.run = pgrep_without_a_match
    assert release.running_containers(host) == set()


@pytest.mark.parametrize(("events", "left"), [("populated 0", []), ("populated 1", ["init.scope"])])
def test_only_an_empty_cgroup_is_removed_beginning_with_its_children(tmp_path, events, left):
    group = SimulatedSystem(tmp_path).path("/lxc.payload.web")
    (group / "init.scope").mkdir(parents=True)
    (group / "cgroup.events").write_text(events)
    # Unlike a cgroup, the ordinary directory of the group cannot be removed while it has a file.
    release.try_each(release._remove_group, [group])
    assert [child.name for child in group.iterdir() if child.is_dir()] == left
