"""Remove a member from Incus. If the host was lost, first move its instances on Ceph to other members."""

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import any_other_host
from meshctl.contract.membership import FAILURE_DETECTION, Membership, ask_if_reachable, despite_errors
from meshctl.errors import CommandError, HostError, RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.ceph import fencing
from meshctl.services.incus import member_duties
from meshctl.services.incus.database import execute, read_inventory
from meshctl.services.instances import inventory, marks, placement
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Node

from . import evacuation, joining, member_config, sql
from .maintenance import database_error, heartbeat_query

ALIVE = heartbeat_query(1)

MOVE = 300.0
"""Timeout for taking over or starting an instance, in seconds. No data is copied."""

# For an instance on an offline member, the API returns only the name (seen in 6.0.4).
_SQL = Path(__file__).with_name("instances.sql").read_text()
_INSTANCES = sql.command("global", _SQL)
STATES = "/1.0/instances?recursion=1&all-projects=true"

UNCOUNTED = 20.0
"""Seconds to wait for Incus' database to drop a removed member."""

_REMOTE = frozenset({"ceph", "cephfs"})
"""The storage drivers whose data survives the loss of a host."""


@dataclass(frozen=True, slots=True)
class Instance:
    """An instance with its member, the pools of its disks, and its last known power state."""

    name: str
    project: str
    member: str
    pools: frozenset[str]
    running: bool

    def survives(self, remote: Collection[str]) -> bool:
        """Return whether all disks of the instance are on the `remote` pools."""
        return self.pools <= frozenset(remote)

    def path(self, what: str = "", **query: str) -> str:
        """Return the API path of the instance."""
        return f"/1.0/instances/{quote(self.name)}{what}?{urlencode({'project': self.project, **query})}"


async def stale_members(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """Describe what removing a lost member affects: each of its instances, and the membership itself."""
    other = any_other_host(node, cluster)
    if not await _is_stale_member(node, host, other):
        return []
    everywhere, remote = await _instances(other), await _remote_pools(other)
    lost = "is lost: its disks were on the host"
    return [
        *(
            f"instance {instance.name} {'moves to another host' if instance.survives(remote) else lost}"
            for instance in everywhere
            if instance.member == node.name
        ),
        f"{node.name}'s membership in Incus, with its local volumes",
    ]


async def remove_member(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove a lost member once Incus lists it as offline.

    Instances that are stored on Ceph are first moved to other members. The member's other instances are deleted.
    """
    other = any_other_host(node, cluster)
    if await _is_stale_member(node, host, other):
        await wait_offline(node, other)
        await fencing.fence(node, other)
        await _rescue_instances(node, other, cluster)
        await member_config.save_values(cluster.topology, node, other)
        argv = ["incus", "cluster", "remove", node.name, "--force", "--yes"]
        await other.run(argv, reason=f"removing {node.name} from the cluster", timeout=MOVE)
    if node.name not in await incusapi.read(other, incusapi.MEMBERS, incusapi.members):
        await _drop_raft_node(node, other, cluster)


async def leave(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove a member that the `instances` role has emptied. Raise RefusedError if instances remain on it."""
    del host
    other = any_other_host(node, cluster)
    await other.until("Incus' database", lambda: database_error(other), timeout=FAILURE_DETECTION)
    if node.name not in await incusapi.read(other, incusapi.MEMBERS, incusapi.members):
        return
    if staying := [f"{one.name} ({one.project})" for one in await _instances(other) if one.member == node.name]:
        raise RefusedError(
            node.name,
            f"instances remain on this host: {', '.join(staying)}",
            advice="They cannot be moved, or their `cluster.evacuate` setting prevents it. Move or delete them, then "
            "run the command again. To bring the other instances back, run `meshctl restore`.",
        )
    await evacuation.evacuate(node, other)
    argv = ["incus", "cluster", "remove", "-q", node.name]
    await other.run(argv, reason=f"removing {node.name} from the cluster", timeout=MOVE)


async def purge_name(node: Node, cluster: Cluster) -> None:
    """Delete the member-specific settings that were saved for a replacement host."""
    await member_config.delete_saved_values(node, any_other_host(node, cluster))


_OTHER_GROUP = "Project isn't allowed to use this cluster member"
_MOVE_BODY = {"migration": True, "live": False}
_START_BODY = {"action": "start", "timeout": 60}


async def _drop_raft_node(node: Node, other: Host, cluster: Cluster) -> None:
    """Wait for Incus to drop a removed member from the Raft nodes, and remove the entry if Incus does not."""

    async def counted() -> str:
        return "the member is still listed" if await joining.in_raft(cluster.topology, node, other) else ""

    with suppress(WaitError):
        await other.until("the member's removal from Incus' database", counted, timeout=UNCOUNTED)
        return
    await joining.remove_raft_node(cluster.topology, node, other)


async def _rescue_instances(node: Node, other: Host, cluster: Cluster) -> None:
    """Move the lost member's instances on Ceph to other members, and start the instances that were running.

    Incus records the last power state, so this also works after an interrupted run.
    """
    everywhere, remote = await _instances(other), await _remote_pools(other)
    saved = [instance for instance in everywhere if instance.member == node.name and instance.survives(remote)]
    targets = await _online_members(other) if saved else []
    if saved and not targets:
        raise HostError(other.name, "no Incus member is online to take over the instances", advice="incus cluster list")
    if saved:
        reason = f"the backup files were on {node.name}, and Incus cannot move an instance that has a backup record"
        await execute(other, marks.delete_backup_records(node.name), reason=reason)
        targets = await _allowed_targets(targets, other, cluster)
    for instance in saved:
        await _take_over(instance, other, await _best_first(instance, other, targets))
    ran = {
        (instance.project, instance.name) for instance in everywhere if instance.running and instance.survives(remote)
    }
    states = await incusapi.read(other, STATES, statuses)
    allowed = {one.name for one in cluster.topology.instance_hosts}
    for instance in (one for one in await _instances(other) if one.member in allowed):
        if states.get((instance.project, instance.name)) == "Stopped" and (instance.project, instance.name) in ran:
            await _start(instance, other, cluster)


async def _allowed_targets(online: list[str], other: Host, cluster: Cluster) -> list[str]:
    """Return the online members that run instances.

    If there are none, another member must keep the stopped instances, or Incus would delete them with the lost member.
    The next bootstrap excludes that member from placement again.
    """
    if allowed := [node.name for node in cluster.topology.instance_hosts if node.name in online]:
        return allowed
    argv = ["incus", "cluster", "set", online[0], f"{member_duties.INSTANCES}="]
    await other.run(argv, reason="no host that runs instances is left")
    cluster.note(
        f"the lost host's instances are kept on {online[0]}, and are stopped. When a host for instances has joined, "
        "run `incus move NAME --target HOST` and `incus start NAME` for each"
    )
    return online[:1]


async def _best_first(one: Instance, other: Host, targets: list[str]) -> list[str]:
    """Sort the target members in the order in which automatic failover would try them.

    Unsuitable targets are kept as a last resort, because an instance that is not moved is deleted when its member is
    removed.
    """
    found = await read_inventory(other)
    best: list[str] = []
    for same in (each for each in found.instances if (each.project, each.name) == (one.project, one.name)):
        best = sorted(placement.candidates(same, found), key=partial(_lacks_memory, same, found))
    return [name for name in dict.fromkeys([*best, *targets]) if name in targets]


def _lacks_memory(one: inventory.Instance, found: inventory.Inventory, member: str) -> bool:
    return not placement.fits(one, found, member)


async def _take_over(one: Instance, other: Host, targets: Collection[str]) -> None:
    """Move the instance to the first target that its project may use. Raise HostError if there is none."""
    for target in targets:
        try:
            await _post(
                other,
                "POST",
                one.path(target=target),
                _MOVE_BODY,
                f"{one.member} was lost, but the instance's disks are on Ceph",
            )
        except CommandError as error:
            if _OTHER_GROUP not in error.stderr:
                raise
        else:
            return
    raise HostError(
        other.name,
        f"instance {one.name} cannot be taken over: its project {one.project} may not use {', '.join(targets)}",
        advice=f"Run `incus project unset {one.project} restricted.cluster.groups` on that host, then try again.",
    )


async def _start(one: Instance, other: Host, cluster: Cluster) -> None:
    """Start an instance. A failure only adds a note, so that the other instances and the removal continue."""
    try:
        await _post(other, "PUT", one.path("/state"), _START_BODY, "the instance was running when its host was lost")
    except CommandError as error:
        cluster.note(
            f"instance {one.name} ({one.project}) was moved to {one.member} but does not start: {error.message}"
        )


async def _post(host: Host, method: str, path: str, body: Mapping[str, object], reason: str) -> None:
    await incusapi.change(host, method, path, body, reason=reason, timeout=MOVE)


async def _is_stale_member(node: Node, host: Host, other: Host) -> bool:
    """Return whether the cluster still lists the member although its host is unreachable or was reinstalled."""
    await other.until("Incus' database", lambda: database_error(other), timeout=FAILURE_DETECTION)
    if node.name not in await incusapi.read(other, incusapi.MEMBERS, incusapi.members):
        return False
    found = await ask_if_reachable(host, ["test", "-e", "/var/lib/incus/cluster.crt"])
    return found is None or not found.ok


async def wait_offline(node: Node, other: Host) -> None:
    """Wait until Incus considers the member offline. Raise RefusedError if it stays online."""

    async def alive() -> str:
        status = await evacuation.state(node, other)
        if status in evacuation.AWAY and (node.name,) not in await sql.select(other, ALIVE):
            return ""
        return "" if status in {"Offline", evacuation.NO_MEMBER} else status

    try:
        await other.until(f"{node.name}'s Offline status in Incus", despite_errors(alive), timeout=FAILURE_DETECTION)
    except WaitError as error:
        raise RefusedError(
            node.name,
            f"the Incus member is {error.seen}, but it is not the machine at {node.management}",
            advice="Switch the old host off first. To remove a running host, use meshctl remove.",
        ) from None


async def _online_members(other: Host) -> list[str]:
    """Wait until a member is online to take over instances, and return the online members.

    Raise WaitError on timeout.
    """
    names: list[str] = []

    async def none_online() -> str:
        seen = await incusapi.read(other, incusapi.MEMBERS, incusapi.members)
        names[:] = [name for name, member in seen.items() if member.status == "Online"]
        return "" if names else ", ".join(f"{name} is {member.status}" for name, member in seen.items())

    await other.until("an online Incus member that can take over instances", none_online, timeout=FAILURE_DETECTION)
    return names


async def _instances(other: Host) -> tuple[Instance, ...]:
    result = await other.query(_INSTANCES, timeout=incusapi.READ)
    return parse_output(other.name, _INSTANCES, instances, result.stdout)


async def _remote_pools(other: Host) -> frozenset[str]:
    pools = await incusapi.read(other, incusapi.POOLS, incusapi.pools)
    return frozenset(name for name, pool in pools.items() if pool.kind in _REMOTE)


@parser
def instances(output: str) -> tuple[Instance, ...]:
    """Parse the result of `instances.sql`."""
    return tuple(
        Instance(name, project, member, frozenset(pools.split(",")) - {""}, power == "RUNNING")
        for name, project, member, power, pools in sql.rows(output)
    )


@parser
def statuses(data: Any) -> dict[tuple[str, str], str]:
    """Parse `/1.0/instances?recursion=1` into the status of each instance, keyed by project and name."""
    return {(str(one["project"]), str(one["name"])): str(one["status"]) for one in data}


MEMBERSHIP = Membership(
    uses=frozenset({"ovn", "ceph_osd"}),  # moved instances need both layers, with their failed members removed
    stale_members=stale_members,
    remove_member=remove_member,
    leave=leave,
    purge_name=purge_name,
)
