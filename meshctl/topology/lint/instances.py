"""Lint rules for `incus.instances`."""

import difflib
from collections.abc import Collection, Iterator

import yaml

from meshctl.topology import instance_resources as resources
from meshctl.topology.instances import (
    ISO,
    NETWORK_CONFIG,
    ROOT,
    USER_DATA,
    VOLUME_OPTIONS,
    Entry,
    InstanceDisk,
    InstanceNic,
    entries,
)
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath


def _entries(topology: Topology) -> Iterator[tuple[YamlPath, Entry]]:
    return ((("incus", "instances", one.key), one) for one in entries(topology.incus.instances))


@rule(Severity.ERROR)
def instance_names(topology: Topology) -> Iterator[Hit]:
    """Check that each instance has one entry, one project and a name that is valid as a host name.

    Two entries for the same instance would undo each other's changes in every run.
    """
    keys: dict[str, str] = {}
    for where, entry in _entries(topology):
        if (other := keys.setdefault(str(entry), entry.key)) != entry.key:
            yield where, f"the entry {other} describes the same instance; delete one of them"
        if entry.section.project not in {None, entry.project}:
            yield (*where, "project"), f"the name already puts the instance in {entry.project}; delete this key"
        if entry.name.isdigit() or entry.name.endswith("-"):
            yield where, "Incus rejects a name that is a number or ends with a hyphen"


@rule(Severity.ERROR)
def instance_uses(topology: Topology) -> Iterator[Hit]:
    """Check that the project, profiles, pools, networks and host of each instance exist in the topology.

    A misspelt name would otherwise fail at the very end of a bootstrap.
    """
    for where, entry in _entries(topology):
        for key, kind, name, known in _references(topology, entry):
            if name and name not in known:
                yield (*where, *key), f"there is no {kind} {name} for it; known: {', '.join(sorted(known)) or 'none'}"
        if entry.section.is_vm and not topology.incus.virtual_machines:
            yield (*where, "type"), "a virtual machine needs `incus.virtual_machines: true`"
        image = topology.incus.images.get(entry.section.image or "")
        if image and image.image and image.type != entry.section.type:
            yield (*where, "image"), f"this image needs an instance with `type: {image.type}`"


def _references(topology: Topology, entry: Entry) -> Iterator[tuple[YamlPath, str, str | None, Collection[str]]]:
    """Yield the place, kind and value of each name that an entry uses, with the valid names."""
    incus, section, project = topology.incus, entry.section, topology.incus.projects.get(entry.project)
    pools = project.pools if project else {incus.remote_pool, incus.local_pool, *incus.storage}
    networks = {*project.networks, *project.own_networks} if project else {incus.network, *incus.networks}
    yield (), "project", entry.project, {"default", *incus.projects}
    yield ("host",), "host", section.host, [node.name for node in topology.instance_hosts]
    for profile in section.profiles or ():
        yield ("profiles",), "profile", profile, {"default", *(project or incus).profiles}
    yield from ((("disks", name), "pool", disk.pool, pools) for name, disk in section.disks.items())
    yield from ((("networks", name), "network", nic.network, networks) for name, nic in section.networks.items())


@rule(Severity.WARNING)
def instance_image(topology: Topology) -> Iterator[Hit]:
    """Check that the image of an instance is not a misspelt alias of `incus.images`, or an alias of another project.

    The bootstrap would fail at its very end. This is only a warning, because you may have created the alias in Incus.
    """
    images = topology.incus.images
    aliases = {alias.lower(): alias for alias in images}
    for where, entry in _entries(topology):
        name, project = entry.section.image or "", topology.incus.projects.get(entry.project)
        store = entry.project if project and project.images != "shared" else "default"
        if name in images:
            if store not in images[name].projects:
                yield (*where, "image"), f"the project {store} lacks this image; add it to incus.images.{name}.projects"
        elif ":" not in name and (close := difflib.get_close_matches(name.lower(), aliases, n=1)):
            yield (*where, "image"), f"incus.images has no image {name}; did you mean {aliases[close[0]]}?"


@rule(Severity.ERROR)
def instance_devices(topology: Topology) -> Iterator[Hit]:
    """Check that an instance's devices have distinct names, and that its disks can be attached on any host.

    A container mounts an additional disk at `path`, while a virtual machine sees it as a block device.
    """
    for where, entry in _entries(topology):
        section = entry.section
        names = [*section.disks, *section.networks, *section.devices]
        if section.iso:
            names.append(ISO)
        for name in dict.fromkeys(name for name in names if names.count(name) > 1):
            yield where, f"two devices are called {name}; rename one of them"
        for name in (name for name, device in section.devices.items() if "type" not in device):
            yield (*where, "devices", name), "a device needs a `type`, such as `disk` or `gpu`"
        for name, disk in section.disks.items():
            mounted = name != ROOT and not section.is_vm
            if mounted and (disk.path == "/" or not (disk.path or "").startswith("/")):
                yield (*where, "disks", name), "set the mount point, as in `{size: 10GiB, path: /srv}`"
            elif disk.path and not mounted:
                yield (*where, "disks", name), "only the additional disks of a container have a `path`; delete it"
            if name != ROOT and resources.is_local_pool(topology, resources.volume_pool(topology, entry, disk)):
                yield (*where, "disks", name), "choose a `pool` on Ceph, or attach a local volume under `devices`"
            yield from _volume_options((*where, "disks", name, "config"), disk, is_root=name == ROOT)


def _volume_options(where: tuple[str | int, ...], disk: InstanceDisk, *, is_root: bool) -> Iterator[Hit]:
    for key in disk.config:
        if is_root:
            place = "config" if key.startswith("snapshots.") else "devices.root"
            yield (*where, key), f"the root disk has no options of its own; move this one to the instance's `{place}`"
        elif key not in VOLUME_OPTIONS:
            yield (*where, key), f"a disk has no option {key}; use one of {', '.join(VOLUME_OPTIONS)}"


@rule(Severity.ERROR)
def instance_addresses(topology: Topology) -> Iterator[Hit]:
    """Check that fixed addresses are unique and lie in the subnet of their network.

    In the LAN, cloud-init configures the address, so meshctl must know all interfaces.
    """
    users: dict[tuple[str, str, str], Entry] = {}
    for where, entry in _entries(topology):
        project = topology.incus.projects.get(entry.project)
        scope = entry.project if project and project.uplinks else ""
        for name, nic in entry.section.networks.items():
            yield from (((*where, "networks", name), fault) for fault in _address_faults(topology, entry, nic))
            for address in filter(None, (*nic.addresses, nic.mac)):
                if (other := users.setdefault((scope, nic.network, str(address)), entry)) is not entry:
                    advice = _sharing_advice(topology, entry, nic, address)
                    yield (*where, "networks", name), f"{other} has the address {address}, too{advice}"
        if resources.has_fixed_lan_address(topology, entry) and "eth0" not in entry.section.networks:
            yield (*where, "networks"), "with a fixed address in the LAN, list all interfaces, including eth0"


def _sharing_advice(topology: Topology, entry: Entry, nic: InstanceNic, address: object) -> str:
    """Return how two instances can share an address if it is the gateway of a `lan` network, or else ""."""
    gateways = {one.ip for one in resources.routers(topology, entry, nic.network).values()}
    if address in gateways and resources.network_type(topology, entry, nic.network) == "lan":
        return "; to share it through CARP or VRRP, write `router: true` in place of the address in both entries"
    return ""


def _address_faults(topology: Topology, entry: Entry, nic: InstanceNic) -> Iterator[str]:
    routers, in_lan = resources.routers(topology, entry, nic.network), resources.is_lan(topology, entry, nic.network)
    hosts = {node.management_address for node in topology.nodes if in_lan}
    for address in nic.addresses:
        if (router := routers.get(address.version)) is None:
            continue
        is_router = in_lan and address == router.ip and resources.may_route(entry)
        if address not in router.network:
            yield f"{address} is outside {router.network}, the subnet of {nic.network}"
        elif not is_router and address in {
            router.ip,
            router.network.network_address,
            router.network.broadcast_address,
            *hosts,
        }:
            yield f"{address} belongs to a host, the router or the subnet itself; choose another address"


@rule(Severity.WARNING)
def instance_gateway(topology: Topology) -> Iterator[Hit]:
    """Check that a `lan` network with fixed addresses has a gateway.

    Without one, an instance gets a /24 or a /64, no default route, and no name server unless the network has `dns`.
    """
    for where, entry in _entries(topology):
        for name, nic in entry.section.networks.items():
            routers = resources.routers(topology, entry, nic.network)
            for address in nic.addresses if resources.is_lan(topology, entry, nic.network) else ():
                if address.version not in routers:
                    key = f"incus.networks.{nic.network}.gateway{'' if address == nic.address else '6'}"
                    advice = f"set {key}, and if the router is an instance, give it that address"
                    yield (*where, "networks", name), f"{entry} gets no default route; {advice}"


@rule(Severity.ERROR)
def instance_config(topology: Topology) -> Iterator[Hit]:
    """Check that no option of an instance is configured twice, and that cloud-init can read its user data.

    cloud-init ignores user data that it cannot read, and the instance starts without its software.
    """
    for where, entry in _entries(topology):
        section = entry.section
        taken = {*section.options, *([USER_DATA] if section.cloud_init_file else [])}
        if NETWORK_CONFIG in section.config and resources.has_fixed_lan_address(topology, entry):
            advice = "delete it and set `dns` and `search` on the network, or delete the instance's fixed addresses"
            yield (*where, "config", NETWORK_CONFIG), f"meshctl writes this option for a fixed LAN address; {advice}"
        for key in section.config:
            if key in taken or key.startswith(("volatile.", "user.meshctl")):
                yield (*where, "config", key), "meshctl or Incus already sets this option for the instance; delete it"
        if section.image and section.iso:
            yield where, "set only one of the keys 'image' and 'iso'"
        if (section.iso or section.windows) and not section.is_vm:
            yield where, "`iso` and `windows` need `type: virtual-machine`"
        if section.cloud_init and section.cloud_init_file:
            yield where, "set only one of the keys 'cloud_init' and 'cloud_init_file'"
        if section.cloud_init and (fault := user_data_fault(section.cloud_init)):
            yield (*where, "cloud_init"), fault


def user_data_fault(text: str) -> str:
    """Return why cloud-init would ignore the user data, or "". The result never quotes the data."""
    if not text.lstrip().startswith(("#cloud-", "#!", "#include", "## template", "Content-Type:", "MIME-Version:")):
        return "the user data must begin with a line such as `#cloud-config` or `#!/bin/sh`"
    try:
        if text.lstrip().startswith("#cloud-config"):
            list(yaml.parse(text))
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        return "the user data is not valid YAML" + (f" in its line {mark.line + 1}" if mark else "")
    return ""
