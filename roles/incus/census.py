"""Find out before the first change which hosts are already Incus members, which can join, and which cannot."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout, FormerSelfError, HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import Member
from meshctl.services.systemd.units import Unit, units
from meshctl.topology import Node, Topology

from . import adoption, parse, proxy, purged
from .parse import Server
from .sockets import CLIENT_ADDRESS_KEY, Api, canonical, sockets

HOME = "/var/lib/incus"
SERVER = "/1.0"
SERVICE = "incus.service"
SOCKET = "incus.socket"
STARTUP = "incus-startup.service"
UNITS = (SOCKET, STARTUP)
"""The units that start Incus.

The socket starts Incus on demand. The service starts Incus at boot if the host has instances or is in a cluster.
"""
CLUSTERED = ("test", "-e", f"{HOME}/cluster.crt")
"""The command that tests whether the host has a cluster certificate, which means that it is or was a member."""

FIRST_START = 90.0
"""Seconds to wait for the first start of Incus. It has taken 18 seconds on a busy machine."""

_OWNED = {
    "instances": "/1.0/instances?all-projects=true",
    "storage pools": "/1.0/storage-pools",
    "images": "/1.0/images?all-projects=true",
    "projects": "/1.0/projects",
}


class MemberState(Enum):
    """The membership state of a host in the Incus cluster."""

    MEMBER = "member"
    FREE = "free"
    """Incus on the host is standalone and empty."""
    IN_USE = "in use"
    """Incus on the first host is standalone and has data, which it keeps when it becomes the first member."""
    LEFTOVER = "leftover"
    """Incus is standalone, but has leftovers of an interrupted cluster creation or join, or of a removal."""
    ASLEEP = "asleep"
    """The Incus socket is not listening, so the state is unknown.

    This happens after a package installation that was not allowed to start services.
    """
    STRAY = "stray"
    """The host is joining or is stuck in a join.

    Its Incus reports that it is clustered or does not respond, and the cluster does not list the host.
    """
    SILENT = "silent"
    """The host is the database leader, but it has stopped sending heartbeats and therefore lists itself as offline."""
    UNFINISHED = "unfinished"
    """The join failed after the host had become a member. Until it restarts, its Incus claims to be standalone."""


@dataclass(frozen=True, slots=True)
class HostFacts:
    """The state of Incus on one host. A field is None if the daemon did not answer that query."""

    server: Server | None
    members: Mapping[str, Member] | None
    units: Mapping[str, Unit]
    sockets: frozenset[str] = frozenset()
    proxied: bool = False

    @property
    def asleep(self) -> bool:
        """Whether nothing listens on Incus' socket."""
        return self.server is None and not self.units[SOCKET].active


@dataclass(frozen=True, slots=True)
class Census:
    """The membership state of all hosts.

    `seed` is the member that issues join tokens. It is None if there is no cluster yet.
    """

    seed: str | None
    states: Mapping[str, MemberState]
    disabled: Mapping[str, tuple[str, ...]]
    """For each host, the Incus units that are stopped or are not enabled at boot."""
    unread: frozenset[str]
    """The hosts that need `systemctl daemon-reload` because an Incus unit has changed."""
    apis: Mapping[str, Api] = field(default_factory=dict)
    """The API address and listening sockets of each host whose Incus responds."""
    without_vms: frozenset[str] = frozenset()
    """The hosts whose Incus responds but cannot run virtual machines."""
    without_leader: frozenset[str] = frozenset()
    """The hosts that cannot list the members."""
    proxied: frozenset[str] = frozenset()
    """The hosts whose running Incus sends requests for other members to a proxy."""


async def take_census(cluster: Cluster) -> Census:
    """Determine the membership state of all hosts. Raise RefusedError if joining would lose user data."""
    facts_by_host = await cluster.each(lambda _node, host: _read_facts(cluster.topology, host))
    seed = _seed(cluster, facts_by_host)
    _refuse_versions(facts_by_host, seed)

    async def host_state(node: Node, host: Host) -> MemberState:
        facts, first = facts_by_host[node.name], facts_by_host[seed] if seed else None
        state = _state(host, node, facts, first)
        if state is MemberState.FREE:
            founder = seed is None and node == cluster.topology.nodes[0]
            state = await _standalone_state(cluster, host, facts, founder=founder)
            _refuse_former(cluster.topology, node, first)
        elif facts.server is None and await purged.is_purged(host):
            _refuse_former(cluster.topology, node, first)
        return state

    states = await cluster.each(host_state)
    unread = frozenset(
        name for name, facts in facts_by_host.items() if any(unit.stale for unit in facts.units.values())
    )
    disabled = {name: _disabled_units(facts.units) for name, facts in facts_by_host.items()}
    addresses = {
        name: canonical(facts.server.config.get(CLIENT_ADDRESS_KEY, ""))
        for name, facts in facts_by_host.items()
        if facts.server
    }
    apis = {name: Api(address, facts_by_host[name].sockets) for name, address in addresses.items()}
    without_vms = frozenset(name for name, facts in facts_by_host.items() if facts.server and not facts.server.runs_vms)
    without_leader = frozenset(name for name, facts in facts_by_host.items() if facts.members is None)
    proxied = frozenset(name for name, facts in facts_by_host.items() if facts.proxied)
    return Census(seed, states, disabled, unread, apis, without_vms, without_leader, proxied)


def _refuse_versions(looks: Mapping[str, HostFacts], seed: str | None) -> None:
    """Refuse a host whose Incus API differs from the cluster's. Incus itself would only notice during the join."""
    servers = {name: look.server for name, look in looks.items() if look.server}
    first = seed or next(iter(servers), "")
    for name, server in servers.items():
        if not server.clustered and server.extensions != servers[first].extensions:
            raise RefusedError(
                name,
                f"has Incus {server.version}, {first} has {servers[first].version}: all members need the same version",
                advice="`apt-cache policy incus` shows the package source. Install the same version on all hosts.",
            )


def _refuse_former(topology: Topology, node: Node, seed: HostFacts | None) -> None:
    if seed and node.name in (seed.members or {}):
        raise FormerSelfError(
            node.name,
            "Incus on this host is new and empty, but the cluster still has a member with its name",
            advice=purged.advice(topology, node.name),
        )


def _disabled_units(seen: Mapping[str, Unit]) -> tuple[str, ...]:
    return tuple(name for name in UNITS if not (seen[name].runs and seen[name].enabled))


async def _read_facts(topology: Topology, host: Host) -> HostFacts:
    server, members, seen, open_, proxied = await asyncio.gather(
        _read_or_none(host, SERVER, parse.server),
        _read_or_none(host, incusapi.MEMBERS, incusapi.members),
        units(host, SERVICE, *UNITS),
        sockets(host),
        proxy.is_used_for_members(host, topology),
    )
    if server is None and seen[SOCKET].active and not (await host.query(CLUSTERED, ok=(0, 1))).ok:
        # The host was never clustered, so Incus is not waiting for a quorum. This is a slow first start.
        server = await _read_or_none(host, SERVER, parse.server, FIRST_START)
    if proxied is None and server:  # The queries above have started the daemon through its socket.
        proxied = await proxy.is_used_for_members(host, topology)
    return HostFacts(server, members, seen, open_, bool(proxied))


async def _read_or_none(host: Host, path: str, parser: Any, seconds: float = incusapi.READ) -> Any:
    """Read an API path, or return None if the daemon times out or returns an error (such as "not clustered")."""
    try:
        return await incusapi.read(host, path, parser, timeout=seconds)
    except CommandTimeout:
        return None
    except CommandError as error:
        if error.status == 127:  # noqa: PLR2004  (no such command)
            raise
        return None


def _seed(cluster: Cluster, looks: Mapping[str, HostFacts]) -> str | None:
    """Return the name of the first host that is a cluster member and can read the member list."""
    for name, look in looks.items():
        if look.server and look.server.clustered and look.members and look.server.name in look.members:
            _check_members(cluster.hosts[name], cluster.topology, look.members)
            return name
    for name, look in looks.items():
        if look.server.clustered if look.server else not look.asleep:
            raise HostError(
                name,
                "Incus is in a cluster, but its database has no leader" if look.server else "Incus does not respond",
                advice="Check `incus cluster list` and `journalctl -u incus` there. A majority of members must be up.",
            )
    return None


def _check_members(host: Host, topology: Topology, members: Mapping[str, Member]) -> None:
    known = {node.name for node in topology.nodes}
    if foreign := sorted(members.keys() - known):
        raise RefusedError(
            host.name,
            f"is in an Incus cluster with {', '.join(foreign)}, which the topology does not list",
            advice=f"Put these hosts back into the topology. `meshctl remove {topology.source} {foreign[0]}` then "
            "moves the instances and data to the other hosts.",
        )


def _state(host: Host, node: Node, look: HostFacts, seed: HostFacts | None) -> MemberState:
    members = (seed and seed.members) or {}
    listed = node.name in members
    server = look.server
    if server is None:
        return MemberState.ASLEEP if look.asleep else MemberState.MEMBER if listed else MemberState.STRAY
    same_certificate = bool(seed and seed.server and seed.server.fingerprint == server.fingerprint)
    if not server.clustered:
        return MemberState.UNFINISHED if listed and same_certificate else MemberState.FREE
    if not same_certificate:
        raise RefusedError(
            host.name,
            f"is in a different Incus cluster (certificate {server.fingerprint[:12]})",
            advice="meshctl does not merge clusters. Reset Incus on this host, or remove the host from the topology.",
        )
    if listed and server.name != node.name:
        raise RefusedError(
            host.name,
            f"is called {server.name} in its Incus cluster, not {node.name}",
            advice=f"Rename the node to {server.name} in the topology, or correct its address.",
        )
    if not listed:
        return MemberState.STRAY
    own = members[node.name]
    return MemberState.SILENT if own.status == "Offline" and "database-leader" in own.roles else MemberState.MEMBER


async def _standalone_state(cluster: Cluster, host: Host, look: HostFacts, *, founder: bool) -> MemberState:
    """Return the state of a host whose Incus reports that it is standalone.

    After a failed join, Incus 6.0.4 also claims to be standalone, but all other requests hang while it waits for the
    cluster database, even after a restart. A timeout therefore returns `MemberState.STRAY`, and meshctl later inspects
    the host's disk instead of querying Incus.
    """
    try:
        return await _state_from_contents(cluster, host, look, founder=founder)
    except CommandTimeout:
        return MemberState.STRAY


async def _state_from_contents(cluster: Cluster, host: Host, look: HostFacts, *, founder: bool) -> MemberState:
    """Return FREE, LEFTOVER or IN_USE. Raise RefusedError if the standalone Incus has data that joining would delete.

    `founder` is true for the host that will create the cluster, which is the only host that can keep its data.
    """
    topology = cluster.topology
    lists = await asyncio.gather(*(incusapi.read(host, path, parse.names) for path in _OWNED.values()))
    remains = (f"{HOME}/cluster.crt", "-o", "-e", f"{HOME}/storage-pools/{topology.incus.local_pool}")
    nets, trusted, leftover = await asyncio.gather(
        incusapi.read(host, incusapi.NETWORKS, incusapi.networks),
        incusapi.read(host, "/1.0/certificates?recursion=1", parse.client_certificates),
        host.query(["test", "-e", *remains], ok=(0, 1)),
    )
    owned = {**dict(zip(_OWNED, lists, strict=True)), "networks": tuple(nets), "trusted clients": trusted}
    owned["images"] = tuple(fingerprint[:12] for fingerprint in owned["images"])
    began = bool(look.server and look.server.joined_before)
    ours = {topology.incus.local_pool, topology.incus.remote_pool, topology.incus.uplink, topology.incus.network}
    # a join copies these from the cluster before the host becomes a member
    copied = {"storage pools", "networks"} if began else set()
    kept = {what: [n for n in found if what not in copied or n not in ours] for what, found in owned.items()}
    if seen := "; ".join(f"{what}: {', '.join(found)}" for what, found in kept.items() if found):
        if founder:
            await adoption.check(cluster, host, seen)
            return MemberState.IN_USE
        raise RefusedError(
            host.name,
            f"Incus on this host is in use and is not part of the cluster ({seen})",
            advice="Joining would delete these objects. Export what you need and delete them, "
            "or remove the host from the topology. Only the first host of a new cluster can keep them.",
        )
    copies = any(owned[what] for what in copied)
    return MemberState.LEFTOVER if leftover.ok or copies else MemberState.FREE
