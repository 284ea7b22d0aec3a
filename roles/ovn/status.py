"""Report the voters and leaders of both OVN databases, the gateway chassis and all registered chassis."""

import asyncio
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    ELECTION,
    LATE,
    Condition,
    Finding,
    KnownIssue,
    Part,
    Quorum,
    State,
    Status,
    answer_or_error,
    host_parts,
    is_majority,
    late_hosts,
    no_answer,
    split,
)
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Node, Topology

from . import central, gate, parse
from .central import client_query, select
from .checks import DaemonState, ovn_problems
from .databases import Database, databases

STALE_RAFT_MEMBER = KnownIssue(
    "stale-raft-member",
    "An OVN database has a voter that is not a cluster host, so the database tolerates fewer failures than expected.",
)
CHASSIS_TWICE = KnownIssue(
    "chassis-twice",
    "A host is registered as two chassis or under the wrong name, so its instances' ports are not bound.",
)
WRONG_ENCAPSULATION = KnownIssue(
    "wrong-encapsulation-address",
    "A host's tunnel address is not its loopback address, so instances can't reach each other.",
)

_IDS = ("--format=json", "--columns=external_ids", "list", "Open_vSwitch", ".")
_DIRECTIONS = {"nb": "northbound", "sb": "southbound"}
_NAMES = {letters: f"OVN's {direction} database" for letters, direction in _DIRECTIONS.items()}
_REGISTERED = (
    select("Chassis", "_uuid", "name", "hostname"),
    select("Encap", "type", "ip", "chassis_name"),
    {**select("Port_Binding", "chassis", "logical_port"), "where": [["type", "==", "chassisredirect"]]},
)


@dataclass(frozen=True, slots=True)
class Chassis:
    """A chassis in the southbound database.

    `ends` are its tunnel addresses. `gateway` is true if it connects a logical router to the uplink.
    """

    name: str
    hostname: str
    ends: frozenset[str]
    gateway: bool


@dataclass(frozen=True, slots=True)
class HostStatus:
    """The OVN status of one host. `chassis` is None if its southbound database does not answer."""

    daemons: DaemonState
    external_ids: Mapping[str, str] = field(default_factory=dict)
    chassis: tuple[Chassis, ...] | None = None
    late: frozenset[str] = frozenset()
    """The databases (`nb`, `sb`) whose server did not answer in time. In `daemons`, they look like stopped ones."""


async def condition(cluster: Cluster) -> Condition:
    """Query each host's daemons and southbound database, and return the condition of OVN."""
    topology = cluster.topology
    answers, silent = split(await cluster.each(lambda _node, host: answer_or_error(_read_status(host, topology))))
    return derive_condition(topology, answers, silent) if answers else no_answer(silent)


async def _read_status(host: Host, topology: Topology) -> HostStatus:
    argv = ["ovs-vsctl", "-t", host.reply_timeout(3), *_IDS]
    daemons, late, switch, registered = await asyncio.gather(
        gate.read_daemons(host, topology),
        _late_databases(host, topology),
        host.query(argv, ok=None),
        answer_or_error(host.query(client_query(host, databases(topology)[1], *_REGISTERED), ok=None)),
    )
    ids = parse_output(host.name, argv, parse.open_vswitch, switch.stdout).external_ids if switch.ok else {}
    if isinstance(registered, HostError) or not registered.ok or not topology.node(host.name).voter:
        return HostStatus(daemons, ids, late=late)
    return HostStatus(daemons, ids, parse_output(host.name, registered.argv, chassis, registered.stdout), late)


async def _late_databases(host: Host, topology: Topology) -> frozenset[str]:
    both = databases(topology)
    answers = await asyncio.gather(*(answer_or_error(central.status(host, database)) for database in both))
    return late_hosts(split({database.letter: one for database, one in zip(both, answers, strict=True)})[1])


@parser
def chassis(text: str) -> tuple[Chassis, ...]:
    """Parse a query of the Chassis, Encap and Port_Binding tables into the registered chassis."""
    hosts, encaps, ports = parse.rows(text)
    gateways = {str(port["chassis"]) for port in ports}
    return tuple(
        Chassis(
            str(host["name"]),
            str(host["hostname"]),
            frozenset(str(end["ip"]) for end in encaps if end["chassis_name"] == host["name"]),
            str(host["_uuid"]) in gateways,
        )
        for host in hosts
    )


def derive_condition(topology: Topology, looks: Mapping[str, HostStatus], silent: Mapping[str, Part]) -> Condition:
    """Derive the condition of OVN from the status of each host."""
    quorums = tuple(quorum(topology, database, looks) for database in databases(topology))
    lost = {one.letter: seen for one, seen in zip(databases(topology), quorums, strict=True) if not seen.alive}
    late = {letter: late_hosts(silent) | {name for name in looks if letter in looks[name].late} for letter in lost}
    # If every reachable server is late, the voters are only a guess. After `recover`, one server is the whole quorum.
    if lost and all(looks.keys() <= late[one] or is_majority(late[one], seen.voters) for one, seen in lost.items()):
        return no_answer({**silent, **{name: LATE for name in looks if looks[name].late}})
    daemons = {name: look.daemons for name, look in looks.items()}
    rows = next((look.chassis for look in looks.values() if look.chassis is not None), None)
    encapsulation = topology.ovn.encapsulation
    registered = None
    if rows is not None:
        ends = ((row.name, frozenset((encapsulation, end) for end in row.ends)) for row in rows)
        registered = tuple(parse.Chassis(name, encapsulations) for name, encapsulations in ends)
    silent = {**silent, **{name: LATE for name, look in looks.items() if look.late}}
    has_late_voter = any(node.name in late_hosts(silent) for node in topology.voters)
    found = ovn_problems(topology, daemons, registered, has_late_voter=has_late_voter)
    problems = [one for one in found if one.host not in late_hosts(silent)]
    roles = {name: _roles(name, look, rows) for name, look in looks.items()}
    has_quorum = all(quorum.alive for quorum in quorums)  # A member that knows its leader proves a majority.
    state = State.DEGRADED if problems or silent else State.HEALTHY
    detail = "; ".join(_quorum_summary(quorum) for quorum in quorums) + f"; {len(rows or ())} hosts registered"
    if not has_quorum:
        is_election = all(_has_running_majority(letter, seen, looks) for letter, seen in lost.items())
        state, detail = (State.UNKNOWN, ELECTION) if is_election else (State.BROKEN, detail)
    return Condition(
        state,
        detail,
        nodes={**host_parts(looks, problems, {name: ", ".join(duties) for name, duties in roles.items()}), **silent},
        findings=tuple(diagnose(topology, looks)),
        quorums=quorums,
        carries={name: tuple(f"OVN's {role}" for role in duties) for name, duties in roles.items()},
        problems=tuple(problems),
    )


def _has_running_majority(letter: str, seen: Quorum, looks: Mapping[str, HostStatus]) -> bool:
    return is_majority([name for name, look in looks.items() if look.daemons.servers[letter]], seen.voters)


def quorum(topology: Topology, database: Database, looks: Mapping[str, HostStatus]) -> Quorum:
    """Return the quorum state of a database.

    The list of voters comes from the Raft leader. If there is no leader, the longest list that any server reports is
    used. A voter that is not a node of the topology is identified by its address.
    """
    names = {database.raft(node): node.name for node in topology.nodes}
    statuses = {name: status for name, look in looks.items() if (status := look.daemons.servers[database.letter])}
    members = {name: status for name, status in statuses.items() if status.member}
    leader = next((name for name, status in members.items() if status.role == "leader"), None)
    views = [statuses[leader].servers] if leader else [status.servers for status in statuses.values()]
    voters = max(views, key=len, default=frozenset(map(database.raft, topology.voters)))
    return Quorum(
        _NAMES[database.letter],
        frozenset(names.get(address, address.removeprefix("ssl:")) for address in voters)
        | frozenset(_former_members(database, looks)),
        frozenset(members),
        leader,
    )


def _former_members(database: Database, looks: Mapping[str, HostStatus]) -> dict[str, str]:
    """Return the host of each id that a server had before it lost its database. Such an id still counts as a voter."""
    statuses = {name: status for name, look in looks.items() if (status := look.daemons.servers[database.letter])}
    return {member: name for name, status in statuses.items() for member in sorted(status.former)}


def _quorum_summary(quorum: Quorum) -> str:
    letters = next(letters for letters, name in _NAMES.items() if name == quorum.name)
    alive = f"{len(quorum.alive & quorum.voters)} of {len(quorum.voters)} {_DIRECTIONS[letters]} servers"
    if quorum.leader:
        return f"{alive}, led by {quorum.leader}"
    return f"{alive}, the leader does not answer" if quorum.alive else f"{alive}, no leader"


def _roles(name: str, look: HostStatus, rows: tuple[Chassis, ...] | None) -> list[str]:
    leads = [
        f"{_DIRECTIONS[letter]} leader"
        for letter, status in look.daemons.servers.items()
        if status and status.role == "leader"
    ]
    northd = ["active northd"] if look.daemons.northd == "active" else []
    gateway = ["gateway"] if any(row.gateway and row.name == name for row in rows or ()) else []
    return [*leads, *northd, *gateway]


def diagnose(topology: Topology, looks: Mapping[str, HostStatus]) -> Iterator[Finding]:
    """Yield the known OVN issues that are detected on the hosts."""
    nodes = {node.name: node for node in topology.nodes}
    for database in databases(topology):
        for member, host in (former := _former_members(database, looks)).items():
            evidence = f"{host} has lost its copy of {_NAMES[database.letter]}, which still counts its old id {member}"
            fix = bootstrap_first(f"Run `meshctl bootstrap {topology.source}` to remove that voter.")
            finding = STALE_RAFT_MEMBER.on(host, evidence, fix, " ".join(database.status()))
            yield finding.with_alert(STALE_RAFT_MEMBER.name, part=database.letter)
        yield from _stale(database, quorum(topology, database, looks), frozenset({*nodes, *former}), looks)
    for name, look in looks.items():
        yield from _encapsulation(topology, nodes[name], look)
        yield from _identity(topology, nodes[name], look)
    for name, look in looks.items():
        if look.chassis is not None:
            yield from _unknown_chassis_findings(topology, name, look)
            break


def _stale(
    database: Database, seen: Quorum, nodes: frozenset[str], looks: Mapping[str, HostStatus]
) -> Iterator[Finding]:
    host = seen.leader or next(iter(looks), "")
    for address in sorted(seen.voters - nodes):
        kick = f"ovn-appctl -t {database.control} cluster/kick {database.schema} ssl:{address}"
        yield Finding(
            STALE_RAFT_MEMBER.name,
            host,
            f"{seen.name} has {len(seen.voters)} voters, and ssl:{address} is not a host in the topology",
            f"If that server was permanently removed, run this on any member: `{kick}`",
            " ".join(database.status()),
        ).with_alert(STALE_RAFT_MEMBER.name, part=database.letter)


def _encapsulation(topology: Topology, node: Node, look: HostStatus) -> Iterator[Finding]:
    seen = look.external_ids.get("ovn-encap-ip")
    if seen is not None and seen != str(node.loopback):
        yield Finding(
            WRONG_ENCAPSULATION.name,
            node.name,
            f"the tunnel address is {seen} instead of the loopback {node.loopback}",
            bootstrap_first(f"Run `meshctl bootstrap {topology.source}` to correct the address."),
            "ovs-vsctl get Open_vSwitch . external_ids:ovn-encap-ip",
        ).with_alert("wrong-chassis", host=node.name)


def _identity(topology: Topology, node: Node, look: HostStatus) -> Iterator[Finding]:
    """Report an issue if the host's Open vSwitch system-id differs from its node name.

    With a different system-id, the host tries to register a second chassis at the same address. OVN rejects that
    chassis with "OVNSB commit failed", and the host then receives no updates.
    """
    seen = look.external_ids.get("system-id")
    if seen is not None and seen != node.name:
        yield Finding(
            CHASSIS_TWICE.name,
            node.name,
            f"the system-id is {seen}, so the host registers a second chassis in addition to {node.name}",
            f"Run `ovs-vsctl set open . external_ids:system-id={node.name}` on that host. "
            f"Then run `meshctl bootstrap {topology.source}` to fix /etc/openvswitch/system-id.conf for the next boot.",
            "ovs-vsctl get open . external_ids:system-id; tail /var/log/ovn/ovn-controller.log",
        ).with_alert("wrong-chassis", host=node.name)


def _unknown_chassis_findings(topology: Topology, host: str, look: HostStatus) -> Iterator[Finding]:
    nodes = {node.name: str(node.loopback) for node in topology.nodes}
    for row in look.chassis or ():
        if row.name not in nodes:
            of = next((name for name, address in nodes.items() if row.hostname == name or address in row.ends), "")
            yield Finding(
                CHASSIS_TWICE.name,
                host,
                f"the chassis {row.name} ({', '.join(sorted(row.ends)) or 'no tunnel'}) is not a host in the topology"
                + (f"; {of} registered it" if of else ""),
                f"If no host uses that name any more, run this on a voter: `ovn-sbctl --no-leader-only chassis-del "
                f"{shlex.quote(row.name)}`. If a host still uses that name, the chassis will reappear.",
                "ovn-sbctl --no-leader-only show",
            )


STATUS = Status(condition=condition, known_issues=(STALE_RAFT_MEMBER, CHASSIS_TWICE, WRONG_ENCAPSULATION))
