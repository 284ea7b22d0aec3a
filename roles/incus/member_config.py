"""Member-specific settings of pools and networks, such as a pool's directory or disk, or a network's NIC.

Incus deletes these settings when a member is removed, but a joining member must supply them. Before a host is replaced,
meshctl therefore saves the host's settings in the cluster configuration, so that the replacement can join with them.
"""

import asyncio
import json
from collections.abc import Iterable, Mapping
from typing import Any

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout, ConnectError, ConnectionLost, RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.network_members import member_settings, uplink_settings
from meshctl.services.parsing import parser
from meshctl.topology import Node, Topology
from meshctl.topology.lans import patch_port

from . import parse, sql
from .census import CLUSTERED
from .parse import Key

Values = Mapping[Key, str]

RECORD = "user.meshctl.member."
"""The prefix that, followed by a host name, forms the Incus key under which a replaced host's settings are saved."""

_INITIAL = "volatile.initial_source"
"""The key that keeps a pool's original source after Incus has replaced `source` with a pool name or UUID."""

_ROWS = sql.command("global", database.MEMBER_SETTINGS)

# Print one line for each missing or non-empty disk, directory or NIC. Empty subdirectories are ignored, because an
# interrupted join leaves them behind.
_LACKS = r"""
for at; do
    case $at in
    /dev/*) [ -b "$at" ] || { echo "there is no disk $at"; continue; }
        [ -z "$(wipefs --noheadings "$at")" ] || echo "$at is not empty" ;;
    /*) [ -d "$at" ] || { echo "there is no directory $at"; continue; }
        [ -z "$(find "$at" -mindepth 1 ! -type d | head -n 1)" ] || echo "$at is not empty" ;;
    *) [ -e "/sys/class/net/$at" ] || echo "there is no NIC $at" ;;
    esac
done"""


def managed_values(topology: Topology, node: Node) -> Values:
    """Return a node's member-specific values for the pools and networks that meshctl creates."""
    incus = topology.incus
    declared = {
        Key("storage-pool", name, key): one
        for name, pool in incus.storage.items()
        for key, one in {**pool.own_config, "source": pool.place(node.name)}.items()
    }
    nics = {
        Key("network", name, key): nic
        for name, network in incus.networks.items()
        for key, nic in member_settings(node, name, network).items()
    }
    return {
        **declared,
        Key("storage-pool", incus.local_pool, "source"): "",
        Key("storage-pool", incus.remote_pool, "source"): topology.ceph.pool,
        Key("network", incus.uplink, "parent"): uplink_settings(node)["parent"],
        **nics,
    }


def pool_directories(topology: Topology, node: Node) -> list[tuple[str, str]]:
    """Return the name and directory of each `dir` pool whose directory meshctl creates on this host."""
    pools = topology.incus.storage.items()
    return [(name, pool.place(node.name)) for name, pool in pools if pool.kind == "dir" and pool.place(node.name)]


def value(topology: Topology, node: Node, key: Key, known: Values) -> str:
    """Return a joining member's value for `key` from the topology or from `known`, or raise RefusedError."""
    ours = managed_values(topology, node)
    if key in ours:
        return ours[key]
    if key not in known and key.name in topology.incus.storage:
        return ""  # Incus derives the value from the source, such as a volume group's name or a file's size
    if key not in known:
        raise RefusedError(
            node.name,
            f"cannot join: the cluster's {key.entity} {key.name} needs a `{key.key}` value for this host",
            advice="meshctl did not create this pool or network, and the other members have different values. "
            "Set the value on any member, then try again: "
            f"incus config set '{RECORD}{node.name}={_encode_values({key: 'VALUE'})}'",
        )
    return known[key]


async def join_values(topology: Topology, node: Node, seed: Host) -> Values:
    """Return all member-specific values that a joining host must supply. Raise RefusedError if a value is unknown."""
    keys = await incusapi.read(seed, "/1.0/cluster", parse.member_keys)
    found = await inherited_values(node, seed) if keys else {}
    return {key: value(topology, node, key, found) for key in keys}


async def inherited_values(node: Node, seed: Host) -> Values:
    """Return the pool and network settings that a joining host inherits.

    It inherits the settings of the host that it replaces, and any setting that is the same on all other members.
    """
    rows = by_member(await sql.select(seed, _ROWS))
    recorded = (await incusapi.read(seed, "/1.0", incusapi.config)).get(RECORD + node.name, "")
    first, *others = [values for name, values in rows.items() if name != node.name] or [{}]
    agreed = {key: one for key, one in first.items() if all(values.get(key) == one for values in others)}
    return agreed | rows.get(node.name, {}) | (_decode_values(recorded) if recorded else {})


async def save_values(topology: Topology, node: Node, other: Host) -> None:
    """Save a member's values for the pools and networks that meshctl did not create, before the member is removed."""
    found = by_member(await sql.select(other, _ROWS)).get(node.name, {})
    if owners := {key: one for key, one in found.items() if key not in managed_values(topology, node)}:
        await _record(node, other, _encode_values(owners), f"the new {node.name} needs these settings to join")


async def delete_saved_values(node: Node, other: Host) -> None:
    """Delete the values that `save_values` stored for this node."""
    if (await incusapi.read(other, "/1.0", incusapi.config)).get(RECORD + node.name):
        await _record(node, other, "", f"{node.name} no longer needs its saved settings")


async def _record(node: Node, other: Host, text: str, reason: str) -> None:
    await incusapi.change(other, "PATCH", "/1.0", {"config": {RECORD + node.name: text}}, reason=reason)


async def foresee(cluster: Cluster) -> None:
    """Refuse, before any change, if a new host lacks a disk, directory or NIC that it needs to join."""
    nodes = cluster.topology.nodes
    new = await asyncio.gather(*(_is_new_host(cluster.host(node)) for node in nodes))
    newcomers = [node for node, one in zip(nodes, new, strict=True) if one]
    seed = await _seed(cluster.host(node) for node in nodes if node not in newcomers) if newcomers else None
    if seed is None:
        return
    lacking = {node.name: await _missing_resources(cluster, node, seed) for node in newcomers}
    if problems := [f"{name}: {line}" for name, lines in lacking.items() for line in lines]:
        raise RefusedError(
            problems[0].partition(":")[0],
            f"cannot join Incus, because the host is not ready for its pools and networks ({'; '.join(problems)})",
            advice="Prepare the host like the other members, or delete the pool or network if it is not needed.",
        )


async def _seed(hosts: Iterable[Host]) -> Host | None:
    """Return the first host that is a member of a working cluster."""
    for host in hosts:
        if await _result_or_none(incusapi.read(host, incusapi.MEMBERS, incusapi.members)):
            return host
    return None


async def _is_new_host(host: Host) -> bool:
    seen = await _result_or_none(host.query(CLUSTERED, ok=(0, 1)))
    return seen is not None and not seen.ok


async def _missing_resources(cluster: Cluster, node: Node, seed: Host) -> list[str]:
    values = await join_values(cluster.topology, node, seed)
    created_first = {directory for _, directory in pool_directories(cluster.topology, node)}
    places = [one for key, one in values.items() if (key.entity == "network" and one) or one.startswith("/")]
    interfaces = {node.management_bridge, node.uplink_stub, node.uplinked and node.uplink_nic}
    interfaces |= {*map(patch_port, cluster.topology.incus.networks), *dict((*node.pins, *node.paths))}
    places = [one for one in places if one not in created_first and one.partition("/")[0] not in interfaces]
    if not places:
        return []
    result = await cluster.host(node).query(["sh", "-c", _LACKS, "sh", *places])
    return result.stdout.splitlines()


async def _result_or_none(asking: Any) -> Any:
    """Await a query, and return None if the host is unreachable or its Incus is missing or not clustered."""
    try:
        return await asking
    except (CommandError, CommandTimeout, ConnectError, ConnectionLost):
        return None


@parser
def by_member(rows: Iterable[sql.Row]) -> dict[str, dict[Key, str]]:
    """Group the configuration rows by member. Paths under /var/lib/incus become "", because Incus chooses them."""
    found: dict[str, dict[Key, str]] = {}
    for member, entity, name, key, one in sorted(rows, key=lambda row: row[3] == _INITIAL):
        setting = Key(entity, name, "source" if key == _INITIAL else key)
        found.setdefault(member, {})[setting] = "" if one.startswith("/var/lib/incus/") else one
    return found


def _encode_values(values: Values) -> str:
    return json.dumps([[key.entity, key.name, key.key, one] for key, one in values.items()])


@parser
def _decode_values(text: str) -> dict[Key, str]:
    return {Key(entity, name, key): one for entity, name, key, one in json.loads(text)}
