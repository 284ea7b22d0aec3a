"""What only a real kernel shows, in stages. Each looks at what is there first, so that it can be repeated."""

import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml

from meshctl.roles.smoke.instances import EXECS, UNCONNECTED
from tests.vagrant.machines import ROOT, Machines, StageError

INSTANCE = "mesh-evacuee"
IMAGE = "mesh-busybox"
NETWORK = "overlay"
POOL = "remote"
_IMAGE_SCRIPT = (ROOT / "roles/smoke/image.sh").read_text()
_RETURN_SECONDS = 3600
_QEMU = "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_"

_PATIENCE = "\nHost *\n  ServerAliveInterval 30\n  ConnectTimeout 120\n"
"""An emulated machine may be silent for a while."""


def up(machines: Machines) -> str:
    """All machines run, and their SSH configuration is written down."""
    machines.vagrant("up", "--provider=libvirt")
    machines.ssh_config.write_text(machines.vagrant("ssh-config", seconds=300) + _PATIENCE)
    kernels = {machines.on(name, "uname", "-r").strip() for name in machines.names}
    return f"{len(machines.names)} machines, Linux {', '.join(sorted(kernels))}"


def bootstrap(machines: Machines) -> str:
    """The topology as it stands; every OSD is a logical volume."""
    report = machines.meshctl("bootstrap", str(machines.topology), "--yes", "--accept-new-host-keys")
    volumes = _volumes(machines)
    _want(all(volumes.values()), "an OSD in a logical volume on every host", volumes)
    _write_lasting(machines, _by_serial(machines))
    return f"{report['changed']} changes in {report['wall_s']:.0f} s; {sum(map(len, volumes.values()))} OSDs in LVM"


def shared_nic(machines: Machines) -> str:
    """The networks of the variant `rented` work, and the VLAN and a NIC pinned by path return after a reboot."""
    content = yaml.safe_load(machines.topology.read_text())
    ask = 'udevadm info -q property --property=ID_PATH --value "$(ls -d /sys/class/net/* | grep -E "/(eth|slot)1$")"'
    content["nodes"]["node1"]["paths"] = {"slot1": machines.on("node1", "sh", "-c", ask).strip()}
    content["cables"][0]["cable"] = "node1:slot1 <-> node2:eth1"
    machines.topology.write_text(yaml.safe_dump(content))
    layers = ("nics", "wiring", "system", "links", "firewall", "frr", "pki", "ovn", "ceph_packages", "ceph_config")
    layers += ("ceph_mon", "incus_packages", "incus", "incus_network", "lan")
    report = machines.meshctl("bootstrap", str(machines.topology), "--yes", "--accept-new-host-keys", "--only", *layers)
    shown = machines.on("node2", "sh", "-c", "ip -d link show master public; ip -d link show master shared")
    _want("id 4012" in shown and "id 4013" in shown, "a VLAN in each bridge", shown)
    machines.vagrant("reload", "node1")
    machines.ssh_config.write_text(machines.vagrant("ssh-config", seconds=300) + _PATIENCE)
    machines.on("node1", "sh", "-c", "ping -c1 -w120 -Mdo -s1372 192.168.33.2 && ip link show slot1")
    return f"{report['changed']} changes in {report['wall_s']:.0f} s"


def datapath(machines: Machines) -> str:
    """Open vSwitch forwards in the kernel, through Geneve."""
    for name in machines.names:
        shown = machines.on(name, "ovs-appctl", "dpif/show")
        _want("system@ovs-system" in shown, f"the kernel's datapath on {name}", shown)
        _want("genev_sys_6081" in machines.on(name, "ip", "-br", "link"), f"a Geneve device on {name}", "none")
    return "system@ovs-system and genev_sys_6081 on all hosts"


def evacuate(machines: Machines) -> str:
    """An instance with its root disk on Ceph goes on elsewhere; its disk is the same image with the same data."""
    first, second = machines.names[:2]
    topology = str(machines.topology)
    machines.meshctl("restore", topology, second, "--yes")  # what an interrupted attempt may have left
    _launch(machines, second)
    before = _image(machines, first)
    _inside(machines, "echo kept > /var/kept && sync && cat /var/kept")
    _want(before["name"] in machines.on(second, "rbd", "showmapped"), f"a mapped image on {second}", "none")
    machines.meshctl("evacuate", topology, second, "--yes")
    where, state = _located(machines)
    _want(where != second and state == "Running", f"{INSTANCE} running elsewhere", (where, state))
    after = _image(machines, first)
    _want(after["id"] == before["id"], f"the image {before['id']}", after["id"])
    kept = _inside(machines, "cat /var/kept")
    _want(kept == "kept", "what was written before", kept)
    machines.meshctl("restore", topology, second, "--yes")
    return f"from {second} to {where} and back; image {before['id']} stayed"


def again(machines: Machines) -> str:
    """A second run finds nothing to do, though it knows the disks by other names."""
    renamed, same = (machines.meshctl("bootstrap", str(_lasting(machines)), "--yes") for _ in range(2))
    changed = [step["id"] for step in renamed["steps"] if step["changed"]]
    _want(not changed, "no change", changed)
    _want(same["changed"] == 0, "0 changes", same["changed"])
    return f"0 changes in {same['wall_s']:.0f} s"


def reboot(machines: Machines) -> str:
    """One rolling reboot; every machine has another boot afterwards."""
    before = {name: _boot(machines, name) for name in machines.names}
    machines.meshctl("reboot", str(_lasting(machines)), "--yes")
    same = [name for name in machines.names if _boot(machines, name) == before[name]]
    _want(not same, "another boot on every machine", f"the same on {', '.join(same)}")
    return f"{len(before)} machines, one after the other"


def power(machines: Machines) -> str:
    """All machines lose their power at once; switched on again, every gate passes and the instance runs."""
    _lose_power(machines, str(_lasting(machines)))

    def stopped() -> str:
        where, state = _located(machines)
        return "" if state == "Running" else f"{state} on {where}"

    machines.until(f"{INSTANCE} to run", stopped, seconds=_RETURN_SECONDS)
    return f"every gate passes; {INSTANCE} runs on {_located(machines)[0]}"


def _lose_power(machines: Machines, topology: str) -> None:
    for name in machines.names:
        machines.cut_power(name)
    for name in machines.names:
        machines.power_on(name)

    def unhealthy() -> str:
        # Patient, because it then asks only the layers that aren't well yet, and lets busy machines rest.
        report = machines.meshctl("verify", topology, "--wait=1800", codes=(0, 1, 4))
        return "; ".join(f"{p['host']}: {p['what']}" for p in report["problems"]) or ("" if report["ok"] else "not ok")

    machines.until("every gate after the power loss", unhealthy, seconds=_RETURN_SECONDS)


def classes(machines: Machines) -> str:
    """Two disks per host: Ceph gives each OSD the class that the guest sees. A cluster that runs gets more OSDs."""
    disks = {name: [f"{_QEMU}hdd-{name}-0", f"{_QEMU}ssd-{name}-1"] for name in machines.names}
    _write_lasting(machines, disks)
    report = machines.meshctl("bootstrap", str(_lasting(machines)), "--yes")
    tree = json.loads(machines.on(machines.names[0], "ceph", "--connect-timeout=30", "osd", "tree", "--format=json"))
    found = sorted(node["device_class"] for node in tree["nodes"] if node["type"] == "osd")
    half = len(machines.names)
    _want(found == ["hdd"] * half + ["ssd"] * half, f"{half} hdd and {half} ssd", found)
    for name in machines.names:
        seen = [machines.on(name, "lsblk", "-dno", "ROTA", disk).strip() for disk in disks[name]]
        _want(seen == ["1", "0"], f"the first disk of {name} rotational, the second not", seen)
    return f"{report['changed']} changes; classes {found}"


def mapper(machines: Machines) -> str:
    """Of the variant `mapper`: dm-crypt with a database device, two OSDs on a disk, a thin pool; a power loss."""
    host, topology = machines.names[0], str(machines.topology)
    report = machines.meshctl("bootstrap", topology, "--yes", "--accept-new-host-keys")
    _lose_power(machines, topology)
    for disk, kind, count in (("sdb", "crypt", 1), ("sde", "crypt", 1), ("sdc", "lvm", 2)):
        seen = machines.on(host, "lsblk", "-no", "TYPE", f"/dev/{disk}").split()
        _want(seen.count(kind) == count, f"{count} of type {kind} on {disk}", seen)
    for verb in ("create", "delete"):
        machines.on(host, "incus", "storage", "volume", verb, "thin", "tried")
    same = machines.meshctl("bootstrap", topology, "--yes")
    _want(same["changed"] == 0, "0 changes", same["changed"])
    return f"{report['changed']} changes in {report['wall_s']:.0f} s; none after a power loss"


STAGES: dict[str, Callable[[Machines], str]] = {
    stage.__name__: stage for stage in (up, bootstrap, datapath, evacuate, again, reboot, power, classes)
}
EVERY = {**STAGES, "mapper": mapper, "shared_nic": shared_nic}
"""With those that run only when they are named."""


def _by_serial(machines: Machines) -> dict[str, list[str]]:
    """The topology's disks by their serial numbers: each boot deals out the letters anew."""
    nodes = yaml.safe_load(machines.topology.read_text())["nodes"]
    find = ("find", "-L", "/dev/disk/by-id", "-path", f"{_QEMU}*", "-samefile")
    return {name: [machines.on(name, *find, disk).strip() for disk in node["disks"]] for name, node in nodes.items()}


def _write_lasting(machines: Machines, disks: dict[str, list[str]]) -> None:
    document = yaml.safe_load(machines.topology.read_text())
    for name, node in document["nodes"].items():
        node["disks"] = disks[name]
    _lasting(machines).write_text(yaml.safe_dump(document))


def _lasting(machines: Machines) -> Path:
    """The topology whose disks are named by serial numbers."""
    return machines.topology.with_name("by-serial.yaml")


def _volumes(machines: Machines) -> dict[str, list[str]]:
    """Host → the logical volumes that its OSDs are."""
    listed = {name: machines.on(name, "ceph-volume", "lvm", "list", "--format", "json") for name in machines.names}
    return {name: [one["lv_path"] for osd in json.loads(text).values() for one in osd] for name, text in listed.items()}


def _launch(machines: Machines, node: str) -> None:
    first = machines.names[0]
    images = json.loads(machines.on(first, "incus", "image", "list", "--format=json"))
    if not any(alias["name"] == IMAGE for image in images for alias in image["aliases"]):
        machines.on(first, "sh", "-c", _IMAGE_SCRIPT, "sh", "default", IMAGE, IMAGE, seconds=1800)
    if not any(one["name"] == INSTANCE for one in _instances(machines)):
        where = ["--target", node, "-s", POOL, "-n", NETWORK]
        machines.on(first, "incus", "launch", "-q", IMAGE, INSTANCE, *where, seconds=1800)


def _instances(machines: Machines) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(machines.on(machines.names[0], "incus", "list", "--format=json"))
    return found


def _located(machines: Machines) -> tuple[str, str]:
    """Where the instance is, and how."""
    for one in _instances(machines):
        if one["name"] == INSTANCE:
            return str(one["location"]), str(one["status"])
    raise StageError(f"there is no instance {INSTANCE}")


def _inside(machines: Machines, command: str) -> str:
    """What a command in the instance prints, which must be something: see `UNCONNECTED` and `EXECS`."""
    for _attempt in range(EXECS):
        try:
            said = machines.on(machines.names[0], "incus", "exec", "-T", INSTANCE, "--", "sh", "-c", command).strip()
        except StageError as error:
            if UNCONNECTED not in str(error):
                raise
            continue
        if said:
            return said
    return ""


def _image(machines: Machines, node: str) -> dict[str, Any]:
    """The RBD image that is the instance's root disk."""
    listed = machines.on(node, "rbd", "ls", "incus")
    (name,) = re.findall(rf"^container_\S*{INSTANCE}$", listed, re.MULTILINE) or [""]
    _want(bool(name), f"an image of {INSTANCE}", listed)
    found: dict[str, Any] = json.loads(machines.on(node, "rbd", "info", "--format=json", f"incus/{name}"))
    return found


def _boot(machines: Machines, name: str) -> str:
    return machines.on(name, "cat", "/proc/sys/kernel/random/boot_id").strip()


def _want(true: bool, expected: str, seen: object) -> None:  # noqa: FBT001  (an assertion with words)
    if not true:
        raise StageError(f"expected {expected}, seen {seen}")
