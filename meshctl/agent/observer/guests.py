"""The probe that checks the disks and the ports of the running instances, without entering them."""

import json
from collections.abc import Collection, Iterator

from meshctl.agent import mount_table
from meshctl.agent.instances import expected, moving, ports
from meshctl.agent.instances.inventory import Instance
from meshctl.agent.system import ANSWER, System

from .record import Fault, Reading

READ_ONLY, DISCONNECTED = "instance-read-only", "instance-disconnected"
_ABORTED = frozenset({"ro", "emergency_ro", "shutdown"})
_BOUND = (
    "ovs-vsctl",
    "--format=json",
    "--columns=external_ids",
    "find",
    "Interface",
    "external_ids:ovn-installed=true",
)


def aborted_volumes(mountinfo: str, instance: Instance) -> dict[str, str]:
    """Return the device of each of an instance's file systems that was mounted for writing, but takes no writes."""
    pools, disks = "/var/lib/incus/storage-pools", (one.settings for one in instance.devices.values())
    own = {f"{pools}/{instance.root_pool}/{kind}/{instance.directory}" for kind in ("containers", "virtual-machines")}
    for disk in (one for one in disks if {"pool", "source"} <= one.keys()):
        volume = disk["source"].partition("/")[0]
        own |= {f"{pools}/{disk['pool']}/custom/{project}_{volume}" for project in (instance.project, "default")}
    return {
        place: device
        for _, _, _, _, place, mount_options, *_, device, options in mount_table.rows(mountinfo)
        if place in own and mount_options.startswith("rw") and _ABORTED.intersection(options.split(","))
    }


def read(system: System, name: str, lan_networks: Collection[str]) -> Reading:
    if not (running := system.run("sh", "-c", expected.PROCESSES).split()):
        return Reading(figures={"instances": []})
    found = moving.read_inventory(system)
    own = [one for one in found.on(name) if one.directory in running]
    bound = [dict(ids).get("iface-id", "") for ((_, ids),) in json.loads(system.run(*_BOUND, seconds=ANSWER))["data"]]
    faults = list(_read_only_faults(mount_table.read(system, "/proc/self/mountinfo"), own))
    for one, nic in ports.missing(found, [one.directory for one in own], bound):
        evidence = f"{nic} of {one} has no bound port in br-int"
        faults.append(Fault(DISCONNECTED, str(one), evidence, {"restart": one.command("restart")}))
    in_lan = (one for one in own if any(nic.settings.get("network") in lan_networks for nic in one.devices.values()))
    return Reading(faults, {"instances": list(map(str, own)), "in_lan": list(map(str, in_lan))})


def _read_only_faults(mountinfo: str, instances: list[Instance]) -> Iterator[Fault]:
    for one in instances:
        if places := aborted_volumes(mountinfo, one):
            yield Fault(READ_ONLY, str(one), f"{one} cannot write, because {min(places)} has become read-only")
