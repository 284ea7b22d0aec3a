"""A triangle of virtual machines uses LVM and the kernel's Open vSwitch and RBD, and survives a power loss."""

import json

import pytest
import yaml

from meshctl.roles.smoke.instances import EXECS, UNCONNECTED
from tests.lab.guests import wait_for
from tests.vagrant.machines import MARKS, RETURN_SECONDS, running_machines
from tests.vagrant.user import ROOT

pytestmark = [*MARKS, pytest.mark.stages]

INSTANCE, IMAGE = "mesh-evacuee", "mesh-busybox"
BY_SERIAL = "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_"


@pytest.fixture(scope="module")
def machines():
    with running_machines() as machines:
        yield machines


def launch(machines, node):
    script = (ROOT / "roles/smoke/image.sh").read_text()
    machines.on("node1", "sh", "-c", script, "sh", "default", IMAGE, IMAGE, seconds=1800)
    place = ("--target", node, "-s", "remote", "-n", "overlay")
    machines.on("node1", "incus", "launch", "-q", IMAGE, INSTANCE, *place, seconds=1800)


def host_and_status(machines):
    (found,) = json.loads(machines.on("node1", "incus", "list", "--format=json", INSTANCE))
    return found["location"], found["status"]


def output_in_instance(machines, command):
    """Return the output of a command. On a slow host, Incus may lose the output or fail to connect in time."""
    for _attempt in range(EXECS):
        done = machines.call("node1", "incus", "exec", "-T", INSTANCE, "--", "sh", "-c", command)
        assert done.returncode == 0 or UNCONNECTED in done.stderr, done.stderr
        if done.returncode == 0 and done.stdout:
            return done.stdout
    return ""


def root_image_id(machines):
    return json.loads(machines.on("node1", "rbd", "info", "--format=json", f"incus/container_{INSTANCE}"))["id"]


def disks_by_serial(name):
    """Return the paths of a machine's rotational disk and of its SSD."""
    return [f"{BY_SERIAL}hdd-{name}-0", f"{BY_SERIAL}ssd-{name}-1"]


def configure_disks(machines, count):
    """Give each host of the topology its first disks, named by their serial numbers."""
    document = yaml.safe_load(machines.topology.read_text())
    for name, node in document["nodes"].items():
        node["disks"] = disks_by_serial(name)[:count]
    machines.topology.write_text(yaml.safe_dump(document))


def test_every_osd_is_a_logical_volume(machines, record_testsuite_property):
    machines.bootstrap()
    record_testsuite_property("incus", machines.incus_version())
    assert [len(machines.logical_volumes(name)) for name in machines.names] == [1, 1, 1]


def test_open_vswitch_forwards_in_the_kernel_through_geneve(machines):
    for name in machines.names:
        assert "system@ovs-system" in machines.on(name, "ovs-appctl", "dpif/show")
        assert "genev_sys_6081" in machines.on(name, "ip", "-br", "link")


def test_an_evacuated_instance_keeps_its_image_and_its_data(machines):
    launch(machines, "node2")
    image = root_image_id(machines)
    assert output_in_instance(machines, "echo kept > /var/kept && sync && cat /var/kept") == "kept\n"
    assert f"container_{INSTANCE}" in machines.on("node2", "rbd", "showmapped")
    machines.meshctl("evacuate", "node2", "--yes")
    assert host_and_status(machines) in {("node1", "Running"), ("node3", "Running")}
    assert root_image_id(machines) == image
    assert output_in_instance(machines, "cat /var/kept") == "kept\n"
    machines.meshctl("restore", "node2", "--yes")


def test_other_names_for_the_disks_change_nothing(machines):
    configure_disks(machines, 1)
    assert [step["id"] for step in machines.bootstrap()["steps"] if step["changed"]] == []
    assert machines.bootstrap()["changed"] == 0


def test_the_instance_runs_after_a_power_loss_of_all_machines(machines):
    machines.lose_power()
    wait_for(f"{INSTANCE} to run", lambda: host_and_status(machines)[1] == "Running", RETURN_SECONDS, pause=10)


def test_a_second_disk_gets_the_class_that_its_host_sees(machines):
    configure_disks(machines, 2)
    machines.bootstrap()
    tree = json.loads(machines.on("node1", "ceph", "--connect-timeout=30", "osd", "tree", "--format=json"))
    assert sorted(node["device_class"] for node in tree["nodes"] if node["type"] == "osd") == ["hdd"] * 3 + ["ssd"] * 3
    for name in machines.names:
        rotational = [machines.on(name, "lsblk", "-dno", "ROTA", disk).strip() for disk in disks_by_serial(name)]
        assert rotational == ["1", "0"]
