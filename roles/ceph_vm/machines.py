"""Create, start, stop and rebuild the virtual machines of OSDs through the Incus API."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.apt import software
from meshctl.services.ceph import CONF
from meshctl.services.ceph.fsid import fsid
from meshctl.services.incus.osd_machines import STOP_TIMEOUT, machine_name
from meshctl.services.incus.unanswered import is_unanswered, unanswered_error
from meshctl.services.parsing import parser
from meshctl.topology import Disk, Node

from . import definition

INSTANCES = "/1.0/instances"
ALIASES = "/1.0/images/aliases"
KEYRING = "/var/lib/ceph/bootstrap-osd/ceph.keyring"

BUILD_TIMEOUT = 1800.0
"""The timeout in seconds for downloading the image and creating a virtual machine.

The virtual machine then gets the same amount of time to install its packages and start its OSD.
"""


@dataclass(frozen=True, slots=True)
class Machine:
    """The state of an instance, as Incus reports it."""

    running: bool
    managed: bool
    """Whether meshctl created the instance."""
    version: str
    """The version of Ceph that the host had when the virtual machine was built."""


async def read_machines(host: Host, disks: Iterable[Disk]) -> dict[str, Machine]:
    """Return the existing virtual machines of these disks by name. Raises HostError if one's member does not answer."""
    names = set(map(machine_name, disks))

    def parse(data: Any) -> dict[str, Machine]:
        wanted = [one for one in data if one["name"] in names]
        if unanswered := next(filter(is_unanswered, wanted), None):
            raise unanswered_error(unanswered["name"], unanswered["location"])
        return instances(wanted)

    return await incusapi.read(host, f"{INSTANCES}?recursion=1", parse)


async def ensure_running(host: Host, cluster: Cluster, disks: Sequence[tuple[Node, Disk]]) -> None:
    """Create the missing virtual machines, and start any that are stopped.

    Raises RefusedError if the name of a virtual machine is taken by an instance that meshctl did not create.
    """
    current = await read_machines(host, (disk for _, disk in disks))
    for node, disk in disks:
        name = machine_name(disk)
        machine = current.get(name)
        if machine is None:
            await _create(host, cluster, node, disk)
        elif not machine.managed:
            advice = f"Rename that instance, or give {disk.path} a different VM address."
            raise RefusedError(node.name, f"Incus has an instance {name} that meshctl did not create", advice=advice)
        if machine is None or not machine.running:
            path, body = f"{INSTANCES}/{name}/state", {"action": "start", "timeout": -1}
            await incusapi.change(host, "PUT", path, body, reason=f"{name} is stopped", timeout=BUILD_TIMEOUT)


async def stop(host: Host, name: str) -> None:
    """Shut a virtual machine down cleanly, so that its OSD notifies the monitors."""
    path, body = f"{INSTANCES}/{name}/state", {"action": "stop", "timeout": STOP_TIMEOUT}
    reason = "the OSD must stop while it can still notify the monitors"
    try:
        await incusapi.change(host, "PUT", path, body, reason=reason, timeout=STOP_TIMEOUT + incusapi.CHANGE)
    except CommandError as error:
        advice = f"Run `incus stop --force {name}`, which does not harm the OSD. Then run the command again."
        raise CommandError(error.host, error.argv, error.status, error.stderr, advice=advice) from error


async def rebuild(host: Host, cluster: Cluster, node: Node, disk: Disk) -> None:
    """Update the configuration of a stopped virtual machine and replace its root disk. The OSD's disk is kept.

    The new Ceph version is recorded as the last step. If the rebuild is interrupted, the next run still sees the old
    version and repeats the rebuild.
    """
    name = machine_name(disk)
    path, reason = f"{INSTANCES}/{name}", f"{name} was built for a different version of Ceph"
    await incusapi.change(host, "PATCH", path, await _settings(host, cluster, node, disk), reason=reason)
    await _from_image(host, f"{path}/rebuild", {}, reason)
    version = {"config": {definition.VERSION: await ceph_version(cluster.host(node))}}
    await incusapi.change(host, "PATCH", path, version, reason=reason)


async def ceph_version(host: Host) -> str:
    """Return the version of the `ceph-osd` package on the host."""
    return (await host.query(["dpkg-query", "-W", "-f=${Version}", "ceph-osd"])).stdout


async def _create(host: Host, cluster: Cluster, node: Node, disk: Disk) -> None:
    name, body = machine_name(disk), await _settings(host, cluster, node, disk)
    body["config"][definition.VERSION] = await ceph_version(cluster.host(node))
    body |= {"name": name, "type": "virtual-machine", "profiles": []}
    reason = f"{disk.path} of {node.name} has no virtual machine {name} yet"
    await _from_image(host, f"{INSTANCES}?target={quote(node.name)}", body, reason)


async def _settings(host: Host, cluster: Cluster, node: Node, disk: Disk) -> definition.Json:
    conf, keyring = await host.read(CONF), await host.read(KEYRING)
    if not conf or not keyring or not (identity := fsid(conf)):
        raise HostError(host.name, f"{CONF} or {KEYRING} is missing", advice="The role ceph_config writes these files.")
    return definition.instance(cluster.topology, node, disk, definition.Access(identity, keyring))


async def _from_image(host: Host, path: str, body: definition.Json, reason: str) -> None:
    custom = definition.IMAGE_ALIAS in await incusapi.read(host, ALIASES, aliases)
    if custom:
        source = {"type": "image", "alias": definition.IMAGE_ALIAS}
    else:
        source = definition.public_image(software.distribution(host, (await host.query(software.OS_RELEASE)).stdout))
    try:
        await incusapi.change(host, "POST", path, {**body, "source": source}, reason=reason, timeout=BUILD_TIMEOUT)
    except CommandError as error:
        if custom:
            raise
        advice = (
            f"If the hosts cannot download {source['alias']} from {source['server']}, import an image with cloud-init: "
            f"`incus image import FILE --alias {definition.IMAGE_ALIAS}`. Then run the command again."
        )
        raise CommandError(error.host, error.argv, error.status, error.stderr, advice=advice) from error


@parser
def instances(data: Any) -> dict[str, Machine]:
    """Parse the instances from the response to `/1.0/instances?recursion=1`."""
    return {
        one["name"]: Machine(
            one["status"] == "Running", incusapi.MARK in one["config"], str(one["config"].get(definition.VERSION, ""))
        )
        for one in data
    }


@parser
def aliases(data: Any) -> frozenset[str]:
    """Return the image alias names from the response to `/1.0/images/aliases`."""
    return frozenset(str(url).removeprefix(f"{ALIASES}/") for url in data)
