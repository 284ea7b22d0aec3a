"""Derive from an entry's devices how its instance can move."""

from collections.abc import Iterator, Mapping

from meshctl.agent.instances import inventory, mobility
from meshctl.topology import Topology
from meshctl.topology.instance_resources import is_local_pool, volume_pool
from meshctl.topology.instances import Entry, Instance, entries
from meshctl.topology.projects import ProfileSection

_KINDS = {"none": inventory.NONE, "nic": inventory.NIC, "disk": inventory.DISK, "tpm": inventory.TPM}


def _sections(topology: Topology, entry: Entry) -> list[ProfileSection | Instance]:
    profiles = (topology.incus.projects.get(entry.project) or topology.incus).profiles
    names = ["default"] if entry.section.profiles is None else entry.section.profiles
    return [*(profiles[name] for name in names if name in profiles), entry.section]


def _devices(topology: Topology, entry: Entry) -> dict[str, Mapping[str, str]]:
    return {name: device for section in _sections(topology, entry) for name, device in section.devices.items()}


def device_against_migration(topology: Topology, entry: Entry) -> str:
    """Return a device of a virtual machine that Incus rejects with `migration.stateful`, or ""."""
    devices = _devices(topology, entry) if entry.section.is_vm else {}
    return next((name for name, device in devices.items() if _is_rejected(topology, device)), "")


def _is_rejected(topology: Topology, device: Mapping[str, str]) -> bool:
    if device.get("type") != "disk":
        return device.get("type") in {"gpu", "pci", "usb"} or device.get("nictype") in {"physical", "sriov"}
    if device.get("path") == "/" or device.get("source") in mobility.GENERATED:
        return device.get("io.bus") == "nvme"
    pool = device.get("pool", "")
    return not pool or is_local_pool(topology, pool) or "path" in device or device.get("io.bus") == "nvme"


def _as_instance(topology: Topology, number: int, entry: Entry) -> inventory.Instance:
    disks = {
        name: {
            "type": "disk",
            "pool": volume_pool(topology, entry, disk),
            "source": f"{entry.name}_{name}",
            "path": disk.path,
        }
        for name, disk in entry.section.disks.items()
        if disk.path
    }
    devices = {
        name: inventory.Device(_KINDS.get(one.get("type", ""), -1), dict(one))
        for name, one in {**_devices(topology, entry), **disks}.items()
    }
    config = {key: value for section in _sections(topology, entry) for key, value in section.config.items()}
    return inventory.Instance(number, entry.name, entry.project, "", config=config, devices=devices, running=True)


def limits(topology: Topology) -> Iterator[tuple[str, str]]:
    """Yield the name of each instance that moves less freely than usual, with a sentence for the preview."""
    configured = entries(topology.incus.instances) if not topology.is_single_host else []
    drivers = {topology.incus.remote_pool: "ceph", **{name: one.kind for name, one in topology.incus.storage.items()}}
    found = inventory.Inventory([_as_instance(topology, *pair) for pair in enumerate(configured)], {}, drivers)
    disks = ((one.project, device.settings) for one in found.instances for device in one.devices.values())
    found.multiple_hosts = {(project, disk.get("source", "")) for project, disk in disks if not disk.get("path")}
    for entry, one in zip(configured, found.instances, strict=True):
        device = device_against_migration(topology, entry)
        effects = []
        if device:
            effects.append(f"it gets no live migration, because of its device {device}")
        if reason := mobility.bound_because(one, found):
            effects.append(f"it stays down during maintenance and after the loss of its host, because {reason}")
        elif reason := mobility.second_writer(one):
            effects.append(f"maintenance restarts it elsewhere, but healing does not, because {reason}")
        elif device:
            effects.append("maintenance restarts it on another host")
        if effects:
            yield str(entry), "; ".join(effects)
