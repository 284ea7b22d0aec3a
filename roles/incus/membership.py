"""Remove a member from Incus. If the host was lost, first move its instances on Ceph to other members."""

from contextlib import suppress

from meshctl.agent import database
from meshctl.agent.instances import mobility
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import any_other_host
from meshctl.contract.membership import FAILURE_DETECTION, Membership, ask_if_reachable, despite_errors
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.ceph import fencing
from meshctl.services.incus import member_duties
from meshctl.services.incus.database import read_inventory
from meshctl.services.systemd import agent
from meshctl.topology import Node

from . import evacuation, joining, member_config, purged, sql
from .maintenance import database_error

ALIVE = sql.command("global", database.heard_members(1))

MOVE = 300.0
"""Timeout for removing a member, and for taking over and starting one instance, in seconds."""

UNCOUNTED = 20.0
"""Seconds to wait for Incus' database to drop a removed member."""


async def stale_members(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """Describe what removing a lost member affects: each of its instances, and the membership itself."""
    other = any_other_host(node, cluster)
    if not await _is_stale_member(node, host, other):
        return []
    found, lost = await read_inventory(other), "is lost: its disks were on the host"
    orphans = await purged.orphaned_instances(host, found)
    return [
        *(f"instance {one.name} still runs on {node.name}, and is killed there" for one in orphans),
        *(
            f"instance {one.name} {'moves to another host' if mobility.is_on_ceph(one, found) else lost}"
            for one in found.on(node.name)
            if not one.runs_an_osd
        ),
        f"{node.name}'s membership in Incus, with its local volumes",
    ]


async def remove_member(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove a lost member once Incus lists it as offline.

    Instances that are stored on Ceph are first moved to other members. The member's other instances are deleted.
    If the machine still runs, but has lost its Incus database, its daemon and its instances on Ceph are killed first.
    """
    other = any_other_host(node, cluster)
    if await _is_stale_member(node, host, other):
        if await purged.has_orphaned_daemon(host):
            await _wait_for_other_members(node, other)
            await purged.stop_orphaned_daemon(host)
        await wait_offline(node, other)
        if await purged.orphaned_instances(host, await read_inventory(other)):
            await purged.kill_instances(host, cluster)
        await fencing.fence(cluster.topology, node, other)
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
    if staying := [f"{one.name} ({one.project})" for one in (await read_inventory(other)).on(node.name)]:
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


async def _drop_raft_node(node: Node, other: Host, cluster: Cluster) -> None:
    """Wait for Incus to drop a removed member from the Raft nodes, and remove the entry if Incus does not."""

    async def counted() -> str:
        return "the member is still listed" if await joining.in_raft(cluster.topology, node, other) else ""

    with suppress(WaitError):
        await other.until("the member's removal from Incus' database", counted, timeout=UNCOUNTED)
        return
    await joining.remove_raft_node(cluster.topology, node, other)


async def _rescue_instances(node: Node, other: Host, cluster: Cluster) -> None:
    """Move the lost member's instances on Ceph to other members, and start the instances that were running."""
    found = await read_inventory(other)
    saved = [one for one in found.on(node.name) if mobility.is_on_ceph(one, found)]
    targets = await _allowed_targets(await _online_members(other), other, cluster) if saved else []
    hosts = ",".join(one.name for one in cluster.topology.instance_hosts if one != node)
    argv = agent.command(cluster.topology, "rescue", node.name, ",".join(targets), hosts)
    reason = f"{node.name} was lost, but instances with their disks on Ceph can run elsewhere"
    for line in (await agent.call(other, argv, reason=reason, seconds=MOVE * (len(saved) + 1))).stdout.splitlines():
        cluster.note(line)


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


async def _wait_for_other_members(node: Node, other: Host) -> None:
    """Wait until no other member is offline, because the database may then need the vote of this member's daemon."""

    async def offline() -> str:
        seen = await incusapi.read(other, incusapi.MEMBERS, incusapi.members)
        names = [name for name, member in seen.items() if name != node.name and member.status == "Offline"]
        return ", ".join(f"{name} is Offline" for name in names)

    await other.until(f"the Incus members other than {node.name}", despite_errors(offline), timeout=FAILURE_DETECTION)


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


MEMBERSHIP = Membership(
    uses=frozenset({"ovn", "ceph_osd"}),  # moved instances need both layers, with their failed members removed
    stale_members=stale_members,
    remove_member=remove_member,
    leave=leave,
    purge_name=purge_name,
)
