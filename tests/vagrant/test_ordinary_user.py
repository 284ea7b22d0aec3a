"""The README's commands work for an ordinary user in the group libvirt, beside another Vagrant project."""

import time

import pytest

from tests.vagrant.machines import MARKS, defined_machines
from tests.vagrant.user import HOME

pytestmark = [*MARKS, pytest.mark.stages, pytest.mark.time_limit(hours=3.5)]

OTHER_PROJECT = HOME / "other"
# A machine without a box gets the default network like any other, but boots nothing and so takes no CPU time.
# vagrant-libvirt creates no storage pool for it. It gets its own, so that meshctl's machines must create theirs.
OTHER_VAGRANTFILE = """Vagrant.configure("2") do |config|
  config.vm.synced_folder ".", "/vagrant", disabled: true
  config.vm.provider :libvirt do |libvirt|
    libvirt.uri = "qemu:///system"
    libvirt.driver = "qemu"
    libvirt.cpu_mode = "custom"
    libvirt.cpu_model = "qemu64"
    libvirt.memory = 64
    libvirt.storage_pool_name = "other"
    libvirt.graphics_type = "none"
  end
end
"""


@pytest.fixture(scope="module")
def machines():
    with defined_machines() as machines:
        machines.user.output("mkdir", str(OTHER_PROJECT))
        machines.user.write(OTHER_PROJECT / "Vagrantfile", OTHER_VAGRANTFILE)
        machines.virsh("pool-create-as", "other", "dir", f"--target={OTHER_PROJECT}")
        try:
            machines.user.shell("vagrant up", OTHER_PROJECT)
            yield machines
        finally:
            machines.user.shell("vagrant destroy --force", OTHER_PROJECT)
            machines.virsh("pool-destroy", "other")


@pytest.fixture(autouse=True)
def _print_duration(request, machines):
    began = time.monotonic()
    yield
    print(f"{request.node.name}: {time.monotonic() - began:.0f} s")


def boot_ids(machines):
    return {machines.on(name, "cat", "/proc/sys/kernel/random/boot_id") for name in machines.names}


def test_the_machines_start_beside_the_default_network(machines):
    assert "address='192.168.121.1'" in machines.virsh("net-dumpxml", "vagrant-libvirt")
    machines.up()
    assert [machines.on(name, "hostname").strip() for name in machines.names] == ["node1", "node2", "node3"]


def test_bootstrap_builds_a_cluster_with_incus_7(machines, record_testsuite_property):
    machines.shell(f"meshctl --ssh-config ssh_config bootstrap {machines.topology} --yes")
    version = machines.incus_version()
    record_testsuite_property("incus", version)
    assert version.startswith("7.0")


def test_a_rolling_reboot_boots_every_machine_again(machines):
    before = boot_ids(machines)
    machines.shell(f"meshctl --ssh-config ssh_config reboot {machines.topology} --yes")
    assert boot_ids(machines) & before == set()


def test_the_other_project_outlives_the_machines(machines):
    machines.shell("vagrant destroy --force")
    domains = machines.virsh("list", "--all", "--name").split()
    assert [name for name in machines.names if f"mesh-{name}" in domains] == []
    assert machines.virsh("domstate", "other_default").strip() == "running"
    assert "vagrant-libvirt" in machines.virsh("net-list", "--name").split()
