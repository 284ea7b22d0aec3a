"""The plan, the image, the command and the carriers of a lab host with its own kernel."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.lab import kernels, plan
from meshctl.lab.errors import LabError
from meshctl.lab.hosts import qemu
from meshctl.lab.image.recipe import KERNEL, recipe
from meshctl.lab.network import carriers
from meshctl.lab.plan import DiskPlan
from tests.roles import golden

CONTAINERS = plan.from_topology(golden.topology("triangle"), "lab", ("full", Path("/full")), userspace_ovs=True)
LAB = CONTAINERS.with_kernels(["node3"], Path("/kernel"))
NODE3 = LAB.host("node3")


def test_only_the_named_host_gets_the_kernel_and_its_image():
    assert [(host.kernel, str(LAB.image_of(host))) for host in LAB.hosts[1:]] == [(False, "/full"), (True, "/kernel")]
    assert plan.from_json(LAB.to_json()) == LAB
    assert not LAB.same_as(CONTAINERS)


def test_released_versions_can_read_the_plan_of_a_lab_of_containers():
    assert "kernel" not in CONTAINERS.to_json()


def test_the_image_has_every_package_of_a_container_and_replaces_no_program():
    image = recipe(KERNEL)
    assert {*recipe("full").packages, "linux-image-amd64", "apparmor"} <= set(image.packages)
    assert not image.diverted
    assert not [name for name in image.files if name.startswith(("usr/bin/", "etc/modprobe.d/", "etc/tmpfiles.d/"))]


def test_qemu_has_every_nic_on_its_port_and_the_system_disk_first():
    argv = qemu.boot_argv(LAB, NODE3, Path("/cgroup"))
    for nic in NODE3.nics:
        assert any(word.startswith(f"tap,id={nic.panel},ifname={nic.panel},") for word in argv)
        assert any(word.startswith(f"virtio-net-pci,netdev={nic.panel},mac={nic.mac},") for word in argv)
    assert [word.rpartition("/")[2] for word in argv if ",if=none," in word] == ["system.img", "disk0.img"]
    assert "--net=/run/netns/mesh.lab" in argv


def with_disks(*paths):
    return replace(NODE3, disks=tuple(DiskPlan(path, f"disk{i}.img", 1) for i, path in enumerate(paths)))


def test_disks_follow_the_system_disk():
    assert qemu.disk_devices(with_disks("/dev/vdb", "/dev/sdb")) == {"/dev/vdb": "/dev/vdb", "/dev/sdb": "/dev/vdc"}


@pytest.mark.parametrize("paths", [("/dev/vda",), ("/dev/vdc", "/dev/sdb")])
def test_a_path_that_names_a_different_virtio_disk_is_refused(paths):
    with pytest.raises(LabError, match="would be a different disk") as refusal:
        qemu.disk_devices(with_disks(*paths))
    assert refusal.value.advice == f"Write /dev/vdb instead of {paths[0]} in the topology."


@pytest.mark.parametrize(
    ("host", "release", "image", "message"),
    [
        ("node9", "trixie", "full", "the topology has no host node9"),
        ("node1", "bookworm", "full", "only with Debian 13 or later, not Debian 12"),
        ("node1", "trixie", "bare", "whose hosts install packages"),
        ("node1", "trixie", "monitored", "whose hosts install packages"),
    ],
)
def test_a_kernel_is_refused_where_its_image_does_not_fit(host, release, image, message):
    kernels.check([], {"node1": release}, image)
    with pytest.raises(LabError, match=message):
        kernels.check([host], {"node1": release}, image)


def test_qemu_is_told_about_each_port_once_and_then_only_about_changes():
    present = {"h2m": {"flags": ["UP"]}, "h2p0": {"flags": ["UP"]}, "h2p1": {"flags": []}}
    first = carriers.port_states(NODE3, present)
    assert first == {"h2m": True, "h2p0": True, "h2p1": False, "h2u": False}
    assert len(carriers.link_commands({}, first).splitlines()) == 4
    cut = carriers.port_states(NODE3, present | {"h2p0": {"flags": []}})
    told = json.loads(carriers.link_commands(first, cut))
    assert told == {"execute": "set_link", "arguments": {"name": "h2p0", "up": False}}
