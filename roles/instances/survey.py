"""Collect the data for planning migrations: the list of instances, their current state and their local disk sizes."""

import asyncio
import json
from collections.abc import Collection, Sequence
from typing import Any
from urllib.parse import quote, urlencode

from meshctl.agent.instances import marks, mobility
from meshctl.agent.instances.inventory import Instance, Inventory, Observation
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services import ceph
from meshctl.services import incus as incusapi
from meshctl.services.incus.database import read_inventory
from meshctl.services.parsing import parse_output, parser

from .planning import Disks, Planner

_STATUSES = "/1.0/instances?recursion=1&all-projects=true"
_POOLS = "/var/lib/incus/storage-pools"
_MONITOR = "/var/lib/ceph"
_MEASURE = 900.0
"""The timeout in seconds for `du` to measure one container."""

MONITOR_WARNS = 30
"""The percentage of free space below which a Ceph monitor warns by default (mon_data_avail_warn)."""
SPARE = 10
"""The percentage of a file system that must remain free after an instance's disk is copied to it.

A Ceph monitor shuts down when only 5 % of its file system is free.
"""

# A copy may fill the holes of sparse files, so their whole size counts.
_SIZE = 'cd "$1" && for part in "$2/$3" "$2-snapshots/$3"; do [ ! -e "$part" ] || du -sxbD "$part"; done'
_SPACE = "--output=size,avail,source"


async def current_inventory(host: Host) -> Inventory:
    """Read the inventory from the Incus database, and update it with the instance states that online members report."""
    inventory, stopped = await asyncio.gather(
        read_inventory(host), incusapi.read(host, _STATUSES, stopped_instances, timeout=60)
    )
    for instance in inventory.instances:
        if inventory.members[instance.member].online:
            instance.running = (instance.project, instance.name) not in stopped
            if instance.restricted:
                instance.observation = Observation(instance.member, instance.running)
            if instance.resumes and not instance.running:
                instance.config[marks.START] = marks.PENDING
    return inventory


async def inventory_from_any_host(hosts: Sequence[Host]) -> tuple[Host, Inventory]:
    """Return the first host on which Incus responds, and the inventory. If all hosts fail, raise the last error."""
    try:
        return hosts[0], await current_inventory(hosts[0])
    except HostError:  # Incus is stopped on a drained host.
        if len(hosts) == 1:
            raise
    return await inventory_from_any_host(hosts[1:])


async def planner(cluster: Cluster, members: Collection[str], inventory: Inventory) -> Planner:
    """Return a migration planner for the instances that are on the given members or were evacuated from them."""
    concerned = (one for one in inventory.instances if {one.member, one.origin} & set(members))
    local = [
        one for one in concerned if not inventory.on_ceph(one.root_pool) and not mobility.bound_because(one, inventory)
    ]
    return Planner(inventory, await _disks(cluster, inventory, local))


async def _disks(cluster: Cluster, inventory: Inventory, local: list[Instance]) -> Disks:
    """Measure the instances on local pools and the free space in those pools.

    Offline hosts are skipped, because nothing is copied from or to them.
    """
    online = {
        name: cluster.hosts[name] for name, one in inventory.members.items() if one.online and name in cluster.hosts
    }
    local = [one for one in local if one.member in online]
    places = [(name, pool) for name in online for pool in {one.root_pool for one in local}]
    sizes, room = await asyncio.gather(
        asyncio.gather(*(_size(online[one.member], one, inventory.drivers[one.root_pool]) for one in local)),
        asyncio.gather(*(_available_space(online[name], pool, inventory.drivers[pool]) for name, pool in places)),
    )
    return Disks(dict(zip((one.id for one in local), sizes, strict=True)), dict(zip(places, room, strict=True)))


async def _size(host: Host, instance: Instance, driver: str) -> int:
    kind = "virtual-machine" if instance.is_vm else "container"
    if driver in {"dir", "btrfs"}:  # With these drivers, Incus knows a volume's size only if it has a quota.
        argv = ["sh", "-c", _SIZE, "sh", f"{_POOLS}/{instance.root_pool}", f"{kind}s", instance.directory]
        result = await host.query(argv, timeout=_MEASURE, ok=(0, 1))  # du exits with 1 if a file disappears.
        return parse_output(host.name, argv, total_size, result.stdout)
    volume = f"/1.0/storage-pools/{quote(instance.root_pool)}/volumes/{kind}/{quote(instance.name)}/state"
    return await incusapi.read(host, f"{volume}?{urlencode({'project': instance.project})}", volume_size)


async def _available_space(host: Host, pool: str, driver: str) -> int:
    """Return the number of bytes that a host's local pool has available for the disks of incoming instances.

    If the pool is a directory or loop file on the same file system as the Ceph monitor's data, the free space that the
    monitor needs is subtracted.
    """
    path = f"/1.0/storage-pools/{quote(pool)}"
    source = (await incusapi.read(host, f"{path}?target={quote(host.name)}", incusapi.config)).get("source", "")
    limits = []
    if driver != "dir":
        total, used = await incusapi.read(host, f"{path}/resources", pool_space)
        limits.append(total - used - total * SPARE // 100)
    if driver == "dir" or source.endswith(".img"):
        argv = ["df", "-B1", _SPACE, source or f"{_POOLS}/{pool}", _MONITOR]
        own, monitors = parse_output(host.name, argv, file_systems, (await host.query(argv)).stdout)
        spare = max(SPARE, await _monitor_warning_threshold(host)) if own[2] == monitors[2] else SPARE
        limits.append(own[1] - own[0] * spare // 100)
    return min(limits)


async def _monitor_warning_threshold(host: Host) -> int:
    """Return the percentage of free space below which the host's Ceph monitor warns.

    Copying an instance's disk must not trigger this warning, because Ceph's health check would then fail.
    """
    command: ceph.Command = {"prefix": "config get", "var": "mon_data_avail_warn", "to": ceph.mon_socket(host.name)}
    (answer,) = await ceph.ask(host, command, ok=None)
    return (
        answer.read(lambda output: int(json.loads(output)["mon_data_avail_warn"]))
        if answer.status == 0
        else MONITOR_WARNS
    )


@parser
def stopped_instances(data: Any) -> frozenset[tuple[str, str]]:
    """Return the project and name of each stopped instance in the Incus list of instances."""
    return frozenset((str(one["project"]), str(one["name"])) for one in data if one["status"] == "Stopped")


@parser
def total_size(output: str) -> int:
    """Add up the sizes that `du` prints."""
    return sum(int(line.split()[0]) for line in output.splitlines())


@parser
def volume_size(data: Any) -> int:
    """Return a volume's total size if it has one (a block volume is copied in full), or else its used bytes."""
    usage = data["usage"] or {}
    return max(int(usage.get("total") or 0), int(usage.get("used") or 0))


@parser
def pool_space(data: Any) -> tuple[int, int]:
    """Return the total and used bytes from the Incus resource report for a storage pool."""
    return int(data["space"]["total"]), int(data["space"]["used"])


@parser
def file_systems(output: str) -> tuple[tuple[int, int, str], tuple[int, int, str]]:
    """Parse the output of `df` for two paths into the size, available bytes and device of each file system."""
    first, second = (line.split(maxsplit=2) for line in output.splitlines()[1:])
    return (int(first[0]), int(first[1]), first[2]), (int(second[0]), int(second[1]), second[2])
