"""Report Incus members, voters and instances, without blocking on a database that has no leader."""

import asyncio
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from meshctl.agent import database
from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    TOO_SLOW,
    Condition,
    Finding,
    KnownIssue,
    Part,
    Quorum,
    State,
    Status,
    answer_or_error,
    is_majority,
    late_hosts,
    no_answer,
    silence_alerts,
    split,
    why,
)
from meshctl.contract.role import Problem
from meshctl.errors import HostError, ParseError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import Member, Resource
from meshctl.services.incus.database import select
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.units import has_exited
from meshctl.topology import Topology

from . import checks as gate
from . import damaged, entrance, evacuation, forwarding, outdated, parse, proxy, purged, sql
from .census import HOME, SERVICE
from .joining import address
from .upgrade import untested

HALF_JOINED = KnownIssue(
    "half-joined-incus-member",
    "A host has only partly joined the Incus cluster, or has lost its Incus database, and cannot be used.",
)
EVACUATED = KnownIssue(
    "evacuated-member", "A host is still evacuated: no instances run there, and the other hosts carry its load."
)
UNTESTED = KnownIssue(
    "untested-incus", "A host runs a version of Incus that this meshctl was not tested with.", advisory=True
)

NAME = "Incus' database"
RAFT = sql.command("local", database.RAFT_NODES)
COUNTS = sql.command("global", database.INSTANCE_COUNTS)
_STATES = {0: "Pending", 1: incusapi.CREATED, 2: "Errored"}
"""The state codes of networks and pools in the Incus database (internal/server/db/networks.go)."""
_VOTER = "0"
_LEADERLESS = 2.0
_FORWARDED = 2.0
"""Seconds to wait for a request that one member forwards to another."""
_ABSENT = "host unreachable"


@dataclass(frozen=True, slots=True)
class Daemon:
    """The state that one Incus daemon can report without a quorum.

    `raft` maps each address to its role, where 0 is a voter.
    """

    server: parse.Server
    raft: Mapping[str, str]
    web: bool = False
    """Whether the daemon serves a web interface."""
    proxied: bool = False
    """Whether the daemon sends requests for other members to a proxy."""


@dataclass(frozen=True, slots=True)
class Shared:
    """The state read from the global Incus database."""

    views: Mapping[str, Mapping[str, Member]]
    instances: Mapping[str, int] = field(default_factory=dict)
    resources: tuple[Resource, ...] = ()
    """The cluster's networks and storage pools."""
    uncounted: str = ""
    """The reason why the instances could not be counted, or ""."""
    silent: Mapping[str, Part] = field(default_factory=dict)
    """The hosts whose daemon answers but could not read the member list."""
    unforwarded: Mapping[str, Problem] = field(default_factory=dict)
    """The requests between members that failed, keyed by the member that was to answer."""
    purged: Collection[str] = ()
    """The hosts whose daemon does not answer and that have no database of Incus."""


async def condition(cluster: Cluster) -> Condition:
    """Return the health of Incus, querying each daemon first and the global database afterwards."""
    journals = asyncio.create_task(cluster.each(lambda _node, host: answer_or_error(damaged.reason(host))))
    versions = asyncio.create_task(cluster.each(lambda _node, host: answer_or_error(outdated.is_behind(host))))
    exits = asyncio.create_task(cluster.each(lambda _node, host: answer_or_error(has_exited(host, SERVICE))))
    queries = {
        node.name: asyncio.create_task(answer_or_error(_daemon(cluster.topology, cluster.host(node))))
        for node in cluster.topology.nodes
    }
    reasons = {name: line for name, line in split(await journals)[0].items() if line}
    behind = [name for name, is_behind in split(await versions)[0].items() if is_behind and name not in reasons]
    exited = [name for name, is_gone in split(await exits)[0].items() if is_gone]
    # These daemons will not answer, and waiting would leave no time for the global database.
    for name in {*reasons, *behind, *exited}:
        queries.pop(name).cancel()
    daemons, silent = split({name: await task for name, task in queries.items()})
    silent |= dict.fromkeys(exited, Part(State.BROKEN, "Incus has exited"))
    silent |= dict.fromkeys(reasons, Part(State.BROKEN, "the host's Incus database is damaged"))
    silent |= dict.fromkeys(behind, Part(State.BROKEN, "the host has missed an upgrade of Incus"))
    found = no_answer(silent)
    if daemons:
        shared, emptied = await asyncio.gather(_read_global_database(cluster, daemons), _purged_hosts(cluster, silent))
        found = assess_condition(cluster.topology, daemons, silent, replace(shared, purged=emptied))
    missed = (
        outdated.OUTDATED.on(name, outdated.EVIDENCE, outdated.fix(cluster.topology), outdated.JOURNAL)
        for name in behind
    )
    damage = _damaged(cluster.topology, reasons, found)
    findings = (*map(_with_silence_alert, missed), *found.findings, *map(_with_silence_alert, damage))
    # One hung daemon leaves no time to read the database through the others, which must not get the blame.
    return replace(found, findings=findings, unit=SERVICE, alerts=silence_alerts("incus", silent))


def _with_silence_alert(finding: Finding) -> Finding:
    return finding.with_alert("daemon-silent", subject="incus", host=finding.host)


async def _purged_hosts(cluster: Cluster, silent: Mapping[str, Part]) -> frozenset[str]:
    """Return the hosts without a database. A daemon without one cannot be late, because it has no socket either."""
    asked = [name for name, part in silent.items() if part.detail not in {TOO_SLOW, _ABSENT}]
    answers = await asyncio.gather(*(answer_or_error(purged.is_purged(cluster.hosts[name])) for name in asked))
    return frozenset(name for name, answer in zip(asked, answers, strict=True) if answer is True)


def _untested(daemons: Mapping[str, Daemon]) -> Iterator[Finding]:
    fix = "Install a newer meshctl and run its bootstrap. Until then, test a restore before you rely on it."
    for name, version in ((name, daemon.server.version) for name, daemon in daemons.items()):
        if version and (reason := untested(version)):
            yield UNTESTED.on(name, f"Incus is {version}, but {reason}", fix, "incus version")


def _damaged(topology: Topology, reasons: Mapping[str, str], found: Condition) -> Iterator[Finding]:
    fix = bootstrap_first(
        f"Run `meshctl bootstrap {topology.source}` to move the damaged database aside and fetch a new copy."
    )
    if found.state is State.BROKEN:
        fix = (
            "Keep the damaged database file, because too few hosts have an intact copy to form a quorum. "
            "See docs/how-to/recover.md."
        )
    return (damaged.DAMAGED.on(name, line, fix, damaged.JOURNAL) for name, line in reasons.items())


async def _daemon(topology: Topology, host: Host) -> Daemon:
    server, result, web, proxied = await asyncio.gather(
        incusapi.read(host, "/1.0", parse.server),
        host.query(RAFT),
        entrance.has_web(host),
        proxy.is_used_for_members(host, topology),
    )
    raft = parse_output(host.name, RAFT, parse.raft, result.stdout)
    if server.clustered and not raft:
        raise ParseError(host.name, RAFT, "the nodes of a clustered database", result.stdout)
    return Daemon(server, raft, web, bool(proxied))


async def _read_global_database(cluster: Cluster, daemons: Mapping[str, Daemon]) -> Shared:
    """Read the global database. Use a short timeout if most voters seem down, because queries hang without a quorum."""
    voters = [one for one, role in max((d.raft for d in daemons.values()), key=len).items() if role == _VOTER]
    here = {address(cluster.topology, node) for node in cluster.topology.nodes if node.name in daemons}
    limit = incusapi.READ if len(here.intersection(voters)) > len(voters) // 2 else _LEADERLESS
    asked = [cluster.hosts[name] for name, daemon in daemons.items() if daemon.server.clustered]
    members, counted, resources, unforwarded = await asyncio.gather(
        asyncio.gather(
            *(answer_or_error(incusapi.read(h, incusapi.MEMBERS, incusapi.members, timeout=limit)) for h in asked)
        ),
        asyncio.gather(*(answer_or_error(_instances(h, limit)) for h in asked)),
        asyncio.gather(*(answer_or_error(_resources(h, limit)) for h in asked)),
        _failed_requests(asked),
    )
    views, silent = split({host.name: view for host, view in zip(asked, members, strict=True)})
    counts = next((one for one in counted if not isinstance(one, HostError)), None)
    uncounted = next((why(one) for one in counted if isinstance(one, HostError)), "") if counts is None else ""
    known = next((one for one in resources if not isinstance(one, HostError)), ())
    return Shared(views, counts or {}, known, uncounted, silent, unforwarded)


async def _failed_requests(members: Sequence[Host]) -> dict[str, Problem]:
    """Return the requests between members that fail, keyed by their target. A request that is only slow is ignored."""
    pairs = forwarding.pairs(members)
    found = await asyncio.gather(*(answer_or_error(forwarding.problem(*pair, _FORWARDED)) for pair in pairs))
    return {target: one for (_, target), one in zip(pairs, found, strict=True) if isinstance(one, Problem)}


async def _instances(host: Host, seconds: float) -> dict[str, int]:
    return parse_output(host.name, COUNTS, parse.instances, (await host.query(COUNTS, timeout=seconds)).stdout)


async def _resources(host: Host, seconds: float) -> tuple[Resource, ...]:
    """Read the networks and pools with SQL, because the API would scan all instances for each pool and each NIC."""
    return tuple(
        Resource(name, "ovn" if is_ovn else "", _STATES.get(state, "Unknown"), frozenset(members.split(",")), {})
        for name, is_ovn, state, members in await select(host, database.RESOURCES, seconds)
    )


def assess_condition(
    topology: Topology, daemons: Mapping[str, Daemon], silent: Mapping[str, Part], shared: Shared
) -> Condition:
    """Derive the health of Incus from the answers. Without a leader, instances keep running but cannot be changed."""
    quorum = _quorum(topology, daemons, shared)
    unanswered = {**silent, **shared.silent}
    if not shared.views and is_majority(late_hosts(unanswered), quorum.voters):
        return no_answer(unanswered)
    problems = (
        *gate.members(topology, shared.views),
        *_missing_resources(topology, shared),
        *(proxy.problem(topology, name) for name, daemon in daemons.items() if daemon.proxied),
        *_unreached(shared),
    )
    view = next(iter(shared.views.values()), {})
    online = sum(member.status == "Online" for member in view.values())
    count = sum(shared.instances.values())
    instances = f"instances unknown: {shared.uncounted}" if shared.uncounted else f"{count} instances"
    serves = bool(shared.views)
    whole = serves and not (problems or silent or shared.uncounted)
    detail = (
        f"{online} of {len(topology.nodes)} members online, {instances}"
        if serves
        else f"{len(daemons)} of {len(topology.nodes)} daemons answer, the database has no leader"
    )
    return Condition(
        State.HEALTHY if whole else State.DEGRADED if serves else State.BROKEN,
        detail,
        nodes={**{name: _part(name, view, shared, quorum) for name in daemons}, **silent},
        findings=(*diagnose(topology, daemons, silent, shared), *_untested(daemons)),
        quorums=(quorum,),
        carries=dict(_carries(topology, shared, quorum)),
        problems=problems,
        entrance=entrance.from_servers(
            topology,
            {name: daemon.server for name, daemon in daemons.items()},
            [name for name, daemon in daemons.items() if daemon.web],
        ),
    )


def _unreached(shared: Shared) -> Iterator[Problem]:
    """Yield the failed requests between members that work otherwise. Any other fault has its own problem."""
    for target, problem in shared.unforwarded.items():
        member = shared.views.get(problem.host, {}).get(target)
        if member and member.status == "Online" and target in shared.views:
            yield problem


def _missing_resources(topology: Topology, shared: Shared) -> Iterator[Problem]:
    """Yield a problem for each default network or pool that does not exist on every member."""
    incus, members = topology.incus, [node.name for node in topology.nodes]
    for resource in shared.resources:
        ours = resource.name in {incus.network, incus.uplink, incus.local_pool, incus.remote_pool}
        if ours and not resource.created_on(members):
            yield Problem(
                next(iter(shared.views), ""),
                f"the network or pool {resource.name!r} is not ready on every member",
                f"Created on {', '.join(members)}",
                f"{resource.status} on {', '.join(sorted(resource.locations)) or 'none'}",
                f"incus network show {resource.name}; incus storage show {resource.name}",
            )


def _quorum(topology: Topology, daemons: Mapping[str, Daemon], shared: Shared) -> Quorum:
    """Return the voters of the Incus database, which of them are up, and the leader.

    The list of voters comes from a member that can reach the leader if possible, because other lists may be outdated.
    """
    names = {address(topology, node): node.name for node in topology.nodes}
    trusted = [daemons[name].raft for name in shared.views] or [daemon.raft for daemon in daemons.values()]
    raft = max(trusted, key=len, default={})
    voters = {names.get(one, one) for one, role in raft.items() if role == _VOTER} or set(names.values())
    view = next(iter(shared.views.values()), {})
    # A member that can read the global database reaches the leader, even if it answered heartbeats too late.
    alive = {name for name in daemons if name in shared.views or name not in view or view[name].status != "Offline"}
    # a leader exists, so some hosts that meshctl cannot reach are up
    if view and len(alive & voters) <= len(voters) // 2:
        alive |= {name for name, member in view.items() if member.status != "Offline"}
    leader = next((name for name, member in view.items() if "database-leader" in member.roles), None)
    return Quorum(NAME, frozenset(voters), frozenset(alive & voters), leader)


def _part(name: str, view: Mapping[str, Member], shared: Shared, quorum: Quorum) -> Part:
    member = view.get(name)
    instances = shared.instances.get(name, 0)
    details = [f"{instances} instance{'' if instances == 1 else 's'}"] if instances else []
    details += ["Incus leader"] if name == quorum.leader else []
    if member is None:
        return Part(State.DEGRADED, "not a member") if view else Part(State.BROKEN, "the database has no leader")
    if member.status != "Online":
        return Part(State.DEGRADED, ", ".join([f"Incus {member.status}", *details]))
    return Part(State.HEALTHY, ", ".join(details))


def _carries(topology: Topology, shared: Shared, quorum: Quorum) -> Iterator[tuple[str, tuple[str, ...]]]:
    for node in topology.nodes:
        count = shared.instances.get(node.name, 0)
        carried = [f"{count} instance{'' if count == 1 else 's'}"] if count else []
        carried += ["the leader of Incus' database"] if node.name == quorum.leader else []
        if carried:
            yield node.name, tuple(carried)


def diagnose(
    topology: Topology, daemons: Mapping[str, Daemon], silent: Mapping[str, Part], shared: Shared
) -> Iterator[Finding]:
    """Yield the known issues found in Incus. This requires a member that can read the member list."""
    view = next(iter(shared.views.values()), None)
    if view is None:
        return
    reporter = next(iter(shared.views))
    for node in topology.nodes:
        own = daemons[node.name].server.clustered if node.name in daemons else silent[node.name].detail
        counted = address(topology, node) in daemons[reporter].raft
        if node.name in view and _has_lost_database(node.name, daemons, shared, daemons[reporter].server):
            yield _lost_database(topology, node.name, reporter)
        elif evidence := _membership_mismatch(reporter, own=own, listed=node.name in view, counted=counted):
            yield _half_joined(topology, node.name, evidence)
        if own != _ABSENT and (member := view.get(node.name)) and member.status in evacuation.AWAY:
            yield Finding(
                EVACUATED.name,
                node.name,
                f"{reporter} lists {node.name} as {member.status}",
                f"Run `meshctl restore {topology.source} {node.name}` when the work on that host is done.",
                "incus cluster list",
                leftover=True,
            )
    known = {address(topology, node) for node in topology.nodes}
    for unknown in sorted(daemons[reporter].raft.keys() - known):
        yield Finding(
            HALF_JOINED.name,
            reporter,
            f"{NAME} lists {unknown}, which is not a host in the topology",
            f"If that host is permanently gone, run on {reporter}: `incus admin cluster remove-raft-node {unknown}`",
            "incus admin cluster list-database",
        ).with_alert("known-issue", issue=HALF_JOINED.name, host=reporter)


def _has_lost_database(name: str, daemons: Mapping[str, Daemon], shared: Shared, member: parse.Server) -> bool:
    """Return whether a host has no database, or a new one. An unfinished join leaves the cluster's certificate."""
    if name not in daemons:
        return name in shared.purged
    server = daemons[name].server
    return not server.clustered and server.fingerprint != member.fingerprint


def _lost_database(topology: Topology, host: str, reporter: str) -> Finding:
    evidence = f"Incus on this host has lost its database, but {reporter} still lists the host as a member"
    command = f"ls {HOME}/cluster.crt {HOME}/database"
    return Finding(HALF_JOINED.name, host, evidence, purged.advice(topology, host), command, root_cause=True)


def _membership_mismatch(reporter: str, *, own: bool | str, listed: bool, counted: bool) -> str:
    """Describe conflicting reports about whether a host is a member, or return "" if they agree.

    `own` is whether the host reports that it is clustered, or the reason why it did not answer. It is ignored for an
    unreachable host. `listed` is whether the host is in the member list, and `counted` is whether it is a Raft node.
    """
    if listed and own is not False:
        return ""
    if own in {False, _ABSENT} and not (listed or counted):
        return ""
    says = {True: "Incus on this host is clustered", False: "Incus on this host is standalone"}
    return ", ".join(
        [
            says[own] if isinstance(own, bool) else f"Incus on this host does not answer ({own})",
            f"{reporter} {'lists' if listed else 'does not list'} the host as a member",
            f"the database {'lists' if counted else 'does not list'} the host as a Raft node",
        ]
    )


def _half_joined(topology: Topology, host: str, evidence: str) -> Finding:
    return Finding(
        HALF_JOINED.name,
        host,
        evidence,
        bootstrap_first(
            f"Run `meshctl bootstrap {topology.source}`. If Incus on this host has no data, bootstrap resets Incus "
            "and joins the host to the cluster again."
        ),
        "incus cluster list; incus query /1.0 | grep server_clustered",
    )


STATUS = Status(
    condition=condition, known_issues=(HALF_JOINED, damaged.DAMAGED, outdated.OUTDATED, EVACUATED, UNTESTED)
)
