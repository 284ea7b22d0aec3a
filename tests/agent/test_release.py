"""What a host kills and closes after other hosts have taken its disks, and what it leaves alone."""

import signal

import pytest

from meshctl.agent import release
from meshctl.agent.strays import ABANDONED, StrayMachines, Strays
from tests.fakes.kernel import INCUSD, POOL, Kernel

QEMU = "/usr/bin/qemu-system-x86_64 -S -readconfig /run/incus/{}/qemu.conf"
RESTART = "systemctl restart incus.service"


@pytest.fixture
def host(tmp_path):
    """Return node1 with `web` on Ceph, `scratch` on a local pool, and a container of LXD."""
    handler = signal.getsignal(signal.SIGTERM)
    kernel = Kernel(tmp_path)
    kernel.container("web", 200)
    kernel.container("scratch", 300, on_ceph=False)
    kernel.container("db", 400, on_ceph=False, manager="/var/snap/lxd")
    yield kernel
    signal.signal(signal.SIGTERM, handler)


def test_everything_on_ceph_is_killed_and_closed_while_incus_is_frozen(host, capsys):
    host.volume("virtual-machines/vm", "virtual-machine_vm")
    host.devices["/dev/rbd9"] = "the-owners-image"
    host.process(500, QEMU.format("vm"), thread="msgr-worker-0")
    host.process(501, "swtpm", files=[f"{POOL}/virtual-machines/vm/tpm/state"])
    host.process(502, QEMU.format("local"))
    host.process(503, "less", files=[f"{POOL}/virtual-machines/vm2/log"])
    host.process(INCUSD, "incusd", files=[f"{POOL}/containers/web"])
    release.main(host)
    assert sorted(host.processes) == [INCUSD, 300, 301, 400, 401, 502, 503]
    assert (list(host.devices.values()), list(host.ports)) == (["the-owners-image"], ["veth-scratch", "veth-db"])
    assert host.path(f"/unmounted{POOL}/containers/web").exists()
    assert not list(host.path("/sys/fs/cgroup").glob("*.web"))
    signals = [(index, one.split()[3]) for index, one in enumerate(host.commands) if one.startswith("systemctl kill")]
    last_unmap = max(index for index, one in enumerate(host.commands) if " unmap " in one)
    assert [(index > last_unmap, name) for index, name in signals] == [
        (False, "--signal=STOP"),
        (True, "--signal=KILL"),
    ]
    assert capsys.readouterr().out == "web is stopped: it has disks on Ceph\n"


def test_a_disk_that_the_kernel_keeps_open_is_an_error(host):
    host.stuck = {"/dev/rbd0"}
    with pytest.raises(OSError, match=r"disks on Ceph are still open: container_web$"):
        release.main(host)


def test_incus_does_not_stay_frozen_after_an_error(host):
    host.path("/proc/self/mounts").unlink()
    with pytest.raises(FileNotFoundError):
        release.main(host)
    assert host.commands[-1].endswith("--signal=KILL incus.service")


@pytest.mark.parametrize(("mounts", "left"), [("", ["CephFS"]), ("30 1 0:50 / /mnt rw - ceph x=/ rw\n", [])])
def test_a_cephfs_client_that_has_lost_its_mount_counts_as_open(tmp_path, mounts, left):
    host = Kernel(tmp_path)
    host.write("/sys/class/bdi/ceph-1/uevent", "")
    host.write("/proc/1/mountinfo", mounts)
    assert release.list_open_disks(host) == left


def test_a_container_that_another_member_has_is_killed_at_the_second_check(host):
    host.add("scratch", "node1")
    strays = Strays(host, "node1")
    strays.check()
    assert 201 in host.processes
    for _ in range(3):
        strays.check()
    assert (sorted(host.processes), host.devices) == ([INCUSD, 300, 301, 400, 401], {})
    assert host.commands.count(RESTART) == 1


@pytest.mark.parametrize("reason", ["it has arrived", "Incus does not answer", "Incus is standalone"])
def test_a_container_keeps_running_without_proof(host, reason):
    strays = Strays(host, "none" if "standalone" in reason else "node1")
    strays.check()
    host.sql("UPDATE instances SET node_id = 1" if "arrived" in reason else "")
    host.failing = {"sql"} if "answer" in reason else set()
    strays.check()
    assert 201 in host.processes
    assert RESTART not in host.commands


@pytest.fixture
def target(host):
    """Return node1 as the target of a migration of `vm` from node3, with `vm2` as a guest of its own."""
    for pid, name, member in ((500, "vm", "node3"), (600, "vm2", "node1")):
        host.add(name, member, vm=True)
        host.volume(f"virtual-machines/{name}", f"virtual-machine_{name}")
        host.devices[f"/dev/rbd{len(host.devices)}"] = f"virtual-machine_{name}.block"
        host.process(pid, QEMU.format(name))
        host.process(pid + 1, "swtpm", files=[f"{POOL}/virtual-machines/{name}/tpm/state"])
    host.operations = [{"status": "Running", "description": "Creating instance", "location": "node1"}]
    host.incus = lambda *_, **__: {"running": host.operations}
    return host


def check_twice(target, between=lambda: None):
    machines = StrayMachines(target, "node1")
    machines.check()
    target.sleep(ABANDONED - 1)
    machines.check()
    assert 500 in target.processes
    between()
    target.sleep(1)
    machines.check()


def test_the_target_of_a_migration_without_a_source_kills_its_copy(target):
    check_twice(target)
    assert {500, 501, 600, 601} & set(target.processes) == {600, 601}
    assert list(target.devices.values()) == ["container_web", "virtual-machine_vm2", "virtual-machine_vm2.block"]
    assert [one.name for one in target.path(f"/unmounted{POOL}/virtual-machines").iterdir()] == ["vm"]
    assert target.commands[0].endswith("--signal=KILL incus.service")


@pytest.mark.parametrize("reason", ["it is migrating", "it has arrived", "Incus does not answer"])
def test_a_virtual_machine_keeps_running_without_proof(target, reason):
    migration = {"status": "Running", "description": "Migrating instance", "location": "node3"}
    changes = {
        "it is migrating": lambda: target.operations.append(migration),
        "it has arrived": lambda: target.sql("UPDATE instances SET node_id = 1"),
        "Incus does not answer": lambda: target.failing.add("sql"),
    }
    check_twice(target, changes[reason])
    assert (500 in target.processes, target.commands) == (True, [])


@pytest.mark.parametrize(
    ("name", "in_table"), [("my data", r"my\040data"), ("a\\040\n", r"a\134040\012"), ("a\rb\u2028c", "a\rb\u2028c")]
)
def test_a_volume_is_unmounted_under_its_real_name(host, name, in_table):
    host.volume(f"custom/shop_{in_table}", f"custom_shop_{name}")
    release.main(host)
    assert [one.name for one in host.path(f"/unmounted{POOL}/custom").iterdir()] == [f"shop_{name}"]


def test_a_process_in_a_container_is_neither_a_virtual_machine_nor_a_monitor(host):
    host.process(500, QEMU.format("vm"), thread="msgr-worker-0")
    host.process(501, "[lxc monitor] /var/lib/incus/containers db")
    host.process(502, "[lxc monitor] /var/lib/incus/containers ")
    for pid in (500, 501):
        host.write(f"/proc/{pid}/status", f"Name:\tnested\nNSpid:\t{pid}\t7\n")
    assert release.running_containers(host) == {"web", "scratch"}
    release.main(host)
    assert 500 in host.processes


def test_a_container_that_hides_its_mounts_is_killed_all_the_same(host):
    host.write("/proc/201/mountinfo", "1 0 0:50 / / rw - tmpfs tmpfs rw\n")
    release.main(host)
    assert 201 not in host.processes
