"""Healing starts an instance on another host only if all its devices can follow, and no share gets two writers."""

import pytest

from meshctl.agent.instances import mobility
from meshctl.agent.instances.inventory import DISK, NIC, NONE, TPM, Device, Instance, Inventory

ROOT = Device(DISK, {"path": "/", "pool": "remote"})
DRIVERS = {"remote": "ceph", "files": "cephfs", "local": "zfs"}
SHARE = "/mnt/meshctl/nas/photos"
GPU = 6


def instance(device=ROOT, mode="", number=1, **more):
    settings = {"config": {"cluster.evacuate": mode}, "devices": {"root": ROOT, "other": device}, "running": True}
    return Instance(number, f"web{number}", "default", "node3", **settings | more)


def heals(one, *others):
    return mobility.heals(one, Inventory([one, *others], {}, DRIVERS))


@pytest.mark.parametrize(
    ("device", "with_auto", "with_migrate"),
    [
        (Device(DISK, {"source": SHARE}), False, True),
        (Device(DISK, {"source": SHARE, "readonly": "false"}), False, True),
        (Device(DISK, {"source": SHARE, "readonly": "True"}), True, True),
        (Device(DISK, {"source": f"/srv{SHARE}", "readonly": "true"}), False, True),
        (Device(DISK, {"source": "cloud-init:config"}), True, True),
        (Device(DISK, {"source": "data", "pool": "files"}), True, True),
        (Device(DISK, {"source": "data", "pool": "local"}), False, False),
        (Device(NIC, {"network": "ovn0"}), True, True),
        (Device(NIC, {"parent": "br0"}), False, True),
        (Device(TPM), True, True),
        (Device(NONE), True, True),
        (Device(GPU, {"path": "/"}), False, True),
    ],
)
def test_a_device_decides_whether_an_instance_is_healed(device, with_auto, with_migrate):
    assert [heals(instance(device, mode)) for mode in ("", "auto", "migrate")] == [with_auto, with_auto, with_migrate]


def test_the_reason_names_the_first_share_or_device():
    devices = {name: Device(DISK, {"source": f"/mnt/meshctl/{name}/a"}) for name in ("nas", "usb")}
    assert "writes to the share nas," in mobility.second_writer(instance(devices=devices))
    one = instance(devices={"first": Device(GPU), "second": Device(GPU)})
    assert mobility.bound_because(one, Inventory([one], {})) == "its device first belongs to this host"


def test_a_root_disk_on_a_local_pool_can_be_moved_but_not_healed():
    one = instance(devices={"root": Device(DISK, {"path": "/", "pool": "local"})})
    assert (mobility.bound_because(one, Inventory([one], {}, DRIVERS)), heals(one)) == ("", False)


@pytest.mark.parametrize("settings", [{"running": False}, {"ephemeral": True}, {"mode": "stop"}])
def test_an_instance_that_is_stopped_ephemeral_or_bound_to_its_host_is_not_healed(settings):
    assert not heals(instance(**settings))


def test_instances_that_share_an_rbd_volume_are_healed_only_if_all_can_move():
    volume = Device(DISK, {"source": "data", "pool": "remote"})
    assert heals(instance(volume), instance(volume, number=2))
    assert not heals(instance(volume), instance(volume, "stop", number=2, running=False))
