"""The search for strays closes only the disks of a stray, and only a running migration protects a virtual machine."""

from types import SimpleNamespace

import pytest

from meshctl.agent import release, strays
from meshctl.agent.instances import moving
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.release import Mount
from tests.fakes.system import SimulatedSystem

POOLS = "/var/lib/incus/storage-pools"


class Host(SimulatedSystem):
    """node1, on which Incus fails to restart. The instances `web` and `vm` belong to node3."""

    def __init__(self):
        super().__init__()
        self.done, self.operations = [], []

    def sql(self, _statement):
        return [[("web",), ("vm",)]]

    def incus(self, _method, _path, seconds):
        self.done.append("list operations")
        return {"all": self.operations}

    def kill_incus(self):
        self.done.append("kill incus")

    def run(self, *argv, seconds, check=True):
        self.done.append(" ".join(argv))
        if check:
            raise OSError("the command has failed")


@pytest.fixture
def host(monkeypatch):
    host = Host()
    for name in ("kill_container", "close_machine", "unmount", "unmap"):
        monkeypatch.setattr(release, name, lambda _system, what, name=name: host.done.append((name, what)))
    monkeypatch.setattr(release, "unplug", lambda _system: None)
    monkeypatch.setattr(moving, "read_inventory", lambda _: Inventory([Instance(1, "vm", "default", "node3")], {}))
    return host


def test_only_the_mounts_of_a_stray_are_closed_and_incus_is_restarted_once(host, monkeypatch):
    on_rbd, on_fuse, other = (
        Mount("/dev/rbd0", f"{POOLS}/remote/containers/web", "ext4"),
        Mount("fuse2fs", f"{POOLS}/second/containers/web", "fuse"),
        Mount("/dev/rbd1", f"{POOLS}/remote/containers/myweb", "ext4"),
    )
    monkeypatch.setattr(release, "running_containers", lambda _system: {"web", "myweb"})
    monkeypatch.setattr(release, "mounts", lambda _system: [on_rbd, on_fuse, other])
    search = strays.Strays(host, "node1")
    for _ in range(3):
        search.check()
    closing = [("kill_container", "web"), ("unmount", on_rbd), ("unmap", "/dev/rbd0"), ("unmount", on_fuse)]
    assert host.done == [*closing, "systemctl restart incus.service", *closing]


def check_twice(host, monkeypatch, mounted):
    monkeypatch.setattr(strays.volumes, "mounted", lambda _system: [SimpleNamespace(name=mounted)])
    search = strays.StrayMachines(host, "node1")
    search.check()
    host.sleep(strays.ABANDONED)
    search.check()


@pytest.mark.parametrize(
    ("status", "description", "is_killed"),
    [("Running", moving.MIGRATING, False), ("Failure", moving.MIGRATING, True), ("Running", "Executing command", True)],
)
def test_only_a_running_migration_protects_a_stray_machine(host, monkeypatch, status, description, is_killed):
    host.operations = [{"status": status, "description": description, "location": "node3"}]
    check_twice(host, monkeypatch, "vm")
    assert (("close_machine", "vm") in host.done) is is_killed


def test_the_operations_are_not_listed_while_all_machines_are_at_home(host, monkeypatch):
    check_twice(host, monkeypatch, "own")
    assert host.done == []
