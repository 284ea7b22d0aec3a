"""Create the Incus cluster, join hosts to it, and reset a host whose join was interrupted."""

import json
from pathlib import Path

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import despite_errors
from meshctl.errors import CommandError, CommandTimeout, RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services import slow_hosts
from meshctl.services.ceph import fencing
from meshctl.services.incus import Member, creation, daemon
from meshctl.services.systemd.units import start_units
from meshctl.topology import Node, Topology, endpoint

from . import member_config, ovn_wait, parse, proxy, purged, sql
from .adoption import LIST_DATA
from .census import SERVICE
from .sockets import CLIENT_ADDRESS_KEY

INIT = (*proxy.WITHOUT_PROXY, "incus", "admin", "init", "--preseed")
JOIN = 120.0
"""Timeout for a join, in seconds. A join takes 1 to 5 seconds, and Incus itself gives up after a minute."""

CREATE_TIMEOUT = 30.0
"""Timeout for creating the cluster on the first host, in seconds. This normally takes 1 to 5 seconds."""

IN_FLIGHT = 20.0
"""Seconds to wait for a join that an earlier run started, or for the next heartbeat."""

UNHEARD = "Unable to connect to any of the cluster members"
"""The error that a join returns if the cluster does not answer for ten seconds. The join can safely be retried."""

ALL_OFFLINE = "There are no online cluster members"
"""The error with which Incus refuses a join token while every member's last heartbeat is too old.

A new cluster can be in this state until its first heartbeat, because Incus counts from the start of the daemon.
"""

UNREACHED = "no connection to remote server available"
"""The error that a join returns if copying the database takes more than 50 s (`max_catch_up_round_duration`).

The join is then incomplete. The leader counts the host as a database node, but the host still waits for its copy.
"""

PROMOTIONS = 4
"""The maximum number of join attempts. On busy emulated hosts, half of the attempts may time out."""

LEADERLESS = "Cluster database initialization failed"
"""The error that cluster creation returns if the new database does not respond within ten seconds.

This happens on slow hosts. The cluster has been created by then, but Incus has stopped sending heartbeats and lists
itself as offline until it is restarted.
"""

VOTERS = 3
"""The number of voting database members, which is the default of `cluster.max_voters`."""

THRESHOLD = "cluster.offline_threshold"
"""The setting for how long a member may miss heartbeats before it counts as offline (20 s by default).

Incus sends heartbeats at half this interval and allows 2 s for each (`HeartbeatNode`).
"""

_NODES = sql.command("local", database.RAFT_NODES)
_HERE = Path(__file__).parent
_RESET = (_HERE / "reset.sh").read_text()


def address(topology: Topology, node: Node) -> str:
    """Return a member's cluster address: its loopback address and the Incus port."""
    return endpoint(node.loopback, topology.incus.port)


def voters(count: int) -> int:
    """Return the expected number of database voters for `count` members.

    Incus keeps one voter until it can have three, because two voters tolerate no more failures than one.
    """
    return VOTERS if count >= VOTERS else 1


def first_preseed(topology: Topology, node: Node, clients: str = "") -> bytes:
    """Return the input of `incus admin init --preseed` for the first member.

    The preseed is written as JSON, because JSON is valid YAML and keeps IPv6 addresses quoted. Pools and networks are
    left out, because a preseed that contains them cannot be applied twice. The preseed must never set
    `cluster.offline_threshold`. If that key is set before the cluster exists, every later configuration change fails.
    """
    preseed = {
        "config": {
            CLIENT_ADDRESS_KEY: clients or address(topology, node),
            "cluster.https_address": address(topology, node),
        },
        "cluster": {"enabled": True, "server_name": node.name},
    }
    return json.dumps(preseed).encode()


def join_preseed(topology: Topology, node: Node, token: str, values: member_config.Values) -> bytes:
    """Return the preseed for a joining member. `values` are its member-specific pool and network settings."""
    preseed = {
        "cluster": {
            "enabled": True,
            "server_name": node.name,
            "server_address": address(topology, node),
            "cluster_token": token,
            "member_config": [
                {"entity": key.entity, "name": key.name, "key": key.key, "value": value}
                for key, value in values.items()
            ],
        }
    }
    return json.dumps(preseed).encode()


async def create_cluster(topology: Topology, node: Node, host: Host, clients: str = "") -> None:
    """Create the cluster with this host as its first member. `clients` is an optional separate client address.

    Incus 6.0.4 can deadlock here on slow hosts. The first heartbeat holds the database gateway's lock and waits for the
    database, while the creation holds the database and waits for that lock (`Gateway.heartbeat`, `Gateway.init`). All
    data is written by then, so the cluster works after Incus is restarted.
    """
    await _drop_threshold(host)
    try:
        preseed = first_preseed(topology, node, clients)
        await host.run(INIT, stdin=preseed, reason="no host is in an Incus cluster", timeout=CREATE_TIMEOUT)
    except CommandTimeout:
        await _kill_and_start(host, "Incus hangs while it creates its cluster")
    except CommandError as error:
        if LEADERLESS not in error.stderr:
            raise
        await _kill_and_start(host, "the database timed out while Incus created the cluster")
    created = despite_errors(lambda: why_not_joined(host, host, node.name))
    await host.until("the first member", created, timeout=30, every=0.1)


async def await_heartbeat(topology: Topology, node: Node, host: Host, seconds: float) -> None:
    """Wait for a database leader that lists itself as offline to come online. Restart Incus if it stays offline."""

    async def silent() -> str:
        return await why_not_joined(host, host, node.name)

    try:
        await host.until("the next heartbeat", silent, timeout=slow_hosts.until_heard(topology, seconds))
    except WaitError:
        await _kill_and_start(host, "this member is the leader but sends no heartbeats")
        await host.until("the leader's own heartbeat", despite_errors(silent), timeout=30)


async def finish_join(node: Node, host: Host, seed: Host) -> None:
    """Restart the Incus of a member whose join failed in its last steps, so that it reads its membership."""
    await _kill_and_start(host, f"{node.name} is a member, but its Incus claims to be standalone")
    await _await_online(node, host, seed, 60)


async def _await_online(node: Node, host: Host, seed: Host, seconds: float) -> None:
    """Wait until a new member is online. Its queries can time out while it opens the cluster's database."""
    joined = despite_errors(lambda: why_not_joined(seed, host, node.name))
    await host.until("the new member's Online status", joined, timeout=seconds)


async def _kill_and_start(host: Host, reason: str) -> None:
    """Kill Incus and start it again. Instances keep running.

    A normal stop takes 330 s while the daemon is waiting for its database.
    """
    await host.run(["systemctl", "kill", "--kill-whom=main", "--signal=KILL", SERVICE], reason=reason)
    await start_units(host, SERVICE, reason=reason)
    await daemon.repeat_failed_qemu_check(host)


async def join(topology: Topology, node: Node, host: Host, seed: Host, clients: str = "") -> None:
    """Join this host to the cluster of `seed`, and retry if copying the database times out."""
    for left in reversed(range(PROMOTIONS)):
        try:
            await _join(topology, node, host, seed, clients)
            break
        except CommandError as error:
            if UNREACHED not in error.stderr or not left:
                raise
        await reset(node, host, seed)


async def _join(topology: Topology, node: Node, host: Host, seed: Host, clients: str = "") -> None:
    """Try once to join the cluster. The new token invalidates the token of an earlier attempt."""
    await _drop_threshold(host)
    await remove_raft_node(topology, node, seed)
    await seed.until("this member's Online status", lambda: why_not_joined(seed, seed, seed.name), timeout=30)
    values = await member_config.join_values(topology, node, seed)  # refuses before the host is given a token
    await _set_client_address(host, clients)
    if pools := sorted({key.name for key in values if key.entity == "storage-pool"}):
        await fencing.unfence_newcomer(topology, node, host, seed)  # Incus opens Ceph pools during the join.
        await purged.delete_mount_points(host, pools)
    for pool, directory in member_config.pool_directories(topology, node):
        await creation.make_folder(host, pool, directory)
    preseed = join_preseed(topology, node, await _request_token(node, seed), values)
    await ovn_wait.await_chassis(host, seed)

    async def heard() -> str:
        try:
            await host.run(INIT, stdin=preseed, reason="the host is not in the Incus cluster", timeout=JOIN)
        except CommandError as error:
            if UNHEARD in error.stderr:
                return error.stderr.strip()
            raise
        return ""

    await host.until("an answer from the cluster", heard, timeout=30)
    await _await_online(node, host, seed, 30)
    await member_config.delete_saved_values(node, seed)


async def _request_token(node: Node, seed: Host) -> str:
    """Return a new join token. If the cluster lists all members as offline, wait for its next heartbeat."""
    argv, token = ["incus", "cluster", "add", "-q", node.name], ""

    async def refusal() -> str:
        nonlocal token
        try:
            token = (await seed.run(argv, reason=f"{node.name} needs a token to join")).stdout.strip()
        except CommandError as error:
            if ALL_OFFLINE in error.stderr:
                return error.stderr.strip()
            raise
        return ""

    await seed.until(f"a join token for {node.name}", refusal, timeout=30)
    return token


async def why_not_joined(seed: Host, host: Host, name: str) -> str:
    """Return why the member `name` has not finished joining, or "" if it has.

    A join is finished when `seed` and `host` both list the member as online and the database has enough voters. If the
    next host joined while Incus was still assigning database roles, its join would fail with "a configuration change is
    already in progress".
    """
    try:
        views = [
            await incusapi.read(view, incusapi.MEMBERS, incusapi.members)
            for view in {seed.name: seed, host.name: host}.values()
        ]
    except CommandError as error:
        if incusapi.NO_LEADER.search(error.stderr):
            return error.stderr.strip()
        raise
    for members in views:
        own = members.get(name)
        if own is None or own.status != "Online":
            return f"{name} is {own.status if own else 'not listed'}"
        if (count := count_voters(members)) < (wanted := voters(len(members))):
            return f"{count} of {wanted} voters"
    return ""


def count_voters(members: dict[str, Member]) -> int:
    """Return the number of members that are database voters."""
    return sum(1 for member in members.values() if member.roles & {"database", "database-leader"})


async def _drop_threshold(host: Host) -> None:
    """Unset `cluster.offline_threshold`, which blocks every configuration change on a standalone server."""
    server = await incusapi.read(host, "/1.0", parse.server)
    if THRESHOLD in server.config:
        argv = ["incus", "config", "unset", THRESHOLD]
        await host.run(argv, reason="on a standalone server this setting blocks all configuration changes")


async def _set_client_address(host: Host, clients: str = "") -> None:
    """Set the client address before the server joins, because changing it afterwards requires a restart.

    A server that listens on a wildcard address would also use it as its cluster address (`clusterPutJoin`).
    """
    if (await incusapi.read(host, "/1.0", parse.server)).config.get(CLIENT_ADDRESS_KEY, "") != clients:
        argv = ["incus", "config", "set", f"{CLIENT_ADDRESS_KEY}={clients}"]
        await host.run(argv, reason="the host joins with one address for clients and one for members")


async def raise_offline_threshold(topology: Topology, host: Host) -> None:
    """Increase `cluster.offline_threshold` on slow hosts, unless the operator has already set it."""
    timers = slow_hosts.timers(topology)
    if timers.slow and THRESHOLD not in (await incusapi.read(host, "/1.0", parse.server)).config:
        argv = ["incus", "config", "set", f"{THRESHOLD}={timers.incus_offline}"]
        await host.run(argv, reason="heartbeats take longer on slow hosts (timeouts.slow)")


async def remove_raft_node(topology: Topology, node: Node, seed: Host) -> None:
    """Remove the Raft node that an interrupted join left in the Incus database.

    Otherwise the next join fails with "server address already in use".
    """
    if await in_raft(topology, node, seed):
        # The command asks for confirmation and has no flag to skip it.
        argv = ["incus", "admin", "cluster", "remove-raft-node", "-q", address(topology, node)]
        await seed.run(argv, stdin=b"yes\n", reason=f"{node.name} is not a member, but is still a database node")


async def in_raft(topology: Topology, node: Node, seed: Host) -> bool:
    """Return whether the host is a Raft node of the database. A removed member stays listed for a moment."""
    return address(topology, node) in {row[0] for row in await sql.select(seed, _NODES)}


async def await_earlier_join(cluster: Cluster, node: Node, seed: Host, seconds: float) -> bool:
    """Wait for a join that an earlier run started, and return whether the host became a member."""

    async def listed() -> str:
        members = await incusapi.read(seed, incusapi.MEMBERS, incusapi.members)
        return "" if node.name in members else f"{seed.name} does not list the host"

    try:
        await cluster.host(node).until("the completion of an earlier join", listed, timeout=seconds)
    except WaitError:
        return False
    return True


async def reset(node: Node, host: Host, seed: Host | None) -> None:
    """Reset Incus to standalone on a host whose join was interrupted.

    Raises RefusedError if the host stores an instance, volume or backup, or if its cluster certificate differs from
    that of the existing member `seed`.
    """
    found = parse.remains((await host.query(LIST_DATA)).stdout)
    own = parse.remains((await seed.query(LIST_DATA)).stdout) if seed else found
    if found.instances:
        raise RefusedError(
            host.name,
            f"this host is not a working Incus member, but it stores {', '.join(found.instances[:5])}",
            advice="Move this data from /var/lib/incus to a safe place. meshctl can then reset Incus on this host.",
        )
    if found.certificate != own.certificate:
        raise RefusedError(
            host.name,
            "Incus on this host does not respond and does not belong to this cluster",
            advice="Check `systemctl status incus` and `journalctl -u incus` on that host.",
        )
    await host.run(["sh", "-c", _RESET], reason=f"the join of {node.name} was interrupted")
