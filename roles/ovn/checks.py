"""Find OVN problems in the state that the hosts reported."""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.topology import Node, Topology, bracketed

from .databases import Database, databases
from .parse import Chassis, ClusterStatus
from .tunnel_checks import tunnel_problems


@dataclass(frozen=True, slots=True)
class DaemonState:
    """The state of the OVN daemons on one host."""

    servers: Mapping[str, ClusterStatus | None]
    """The Raft status of each server, keyed by `nb` or `sb`; None if the server does not answer."""
    northd: str
    """The status of northd: normally "active" or "standby", or "masked" while the hosts' releases differ."""
    controller: str
    """The connection status that ovn-controller reports, such as "connected" or "not connected"."""
    forwarder: bool
    """Whether ovs-vswitchd answers."""
    tunnels: Mapping[str, bool] = field(default_factory=dict)
    """Whether each tunnel with a BFD session forwards packets, keyed by the address of its other end."""


def ovn_problems(
    topology: Topology,
    looks: Mapping[str, DaemonState],
    chassis: tuple[Chassis, ...] | None,
    *,
    has_late_voter: bool = False,
) -> Iterator[Problem]:
    """Yield the problems with the database clusters, northd, the controllers and the chassis.

    `chassis` is None if no host could list the registered chassis.

    A database cluster that has too few hosts for quorum is reported as a single problem. The resulting failures of
    northd and ovn-controller are omitted. If a missing host is reachable but its database server does not answer, that
    server is reported instead. A voter that did not answer in time may be the leader, or have the active northd.
    """
    waits = False
    counts = {0, 1} if has_late_voter else {1}
    voters = {node.name: looks[node.name] for node in topology.voters if node.name in looks}
    for database in databases(topology):
        servers = {name: look.servers[database.letter] for name, look in voters.items()}
        if too_few := _too_few(topology, database, servers):
            silent = {name: None for name, server in servers.items() if server is None}
            yield from _servers(topology, database, silent) if silent else [too_few]
            waits = True
            continue
        yield from _servers(topology, database, servers)
        yield from _leaders(topology, database, servers, counts)
    if not waits:
        yield from _northd(topology, voters, counts)
        yield from _controllers(looks)
        yield from tunnel_problems(topology, _tunnels_of_working_hosts(looks))
    if chassis is not None:
        yield from _chassis(topology, chassis)


def port_problem(node: Node, fault: str, port: str) -> Problem:
    """Return the problem for a port that answers without TLS (`plain`) or fails the TLS handshake (`no-tls`)."""
    name, expected = f"OVN's port {port}", "only TLS, with the cluster's certificates"
    if fault == "plain":
        return Problem(
            node.name,
            name,
            expected,
            seen="answers without TLS",
            command=f"ovsdb-client -t 3 list-dbs tcp:{bracketed(node.loopback)}:{port}",
            advice="Look for `ptcp:` in `ovn-nbctl get-connection` and `ovn-sbctl get-connection`.",
            final=True,
        )
    return Problem(
        node.name,
        name,
        expected,
        seen="no TLS handshake",
        command=f"openssl s_client -connect {bracketed(node.loopback)}:{port}",
        advice="Check that the server is running, that no firewall blocks the port, "
        "and that `meshctl verify` passes for the role pki.",
    )


def _too_few(topology: Topology, database: Database, servers: Mapping[str, ClusterStatus | None]) -> Problem | None:
    """Return a problem if a database cluster is waiting for more hosts, as happens after a power outage."""
    here = [name for name, server in servers.items() if server]
    away = [node.name for node in topology.voters if node.name not in here]
    missing = len(topology.voters) // 2 + 1 - len(here)
    if not here or missing <= 0 or any(server.member for server in servers.values() if server):
        return None
    more = "one more host" if missing == 1 else f"{missing} more hosts"
    return Problem(
        here[0],
        f"{database.schema} waits for {more}",
        expected=f"servers on {len(topology.voters) // 2 + 1} of {len(topology.voters)} hosts",
        seen=_list(here),
        command=" ".join(database.status()),
        advice=f"The database recovers by itself once {database.unit} is reachable on {more} out of {_list(away)}.",
    ).with_alert("ovn-disconnected", part=database.letter, host=here[0])


def _servers(topology: Topology, database: Database, servers: Mapping[str, ClusterStatus | None]) -> Iterator[Problem]:
    voters = frozenset(database.raft(node) for node in topology.voters)
    for name, server in servers.items():
        if server is None:
            yield _with_silence_alert(_server_problem(name, database, "a member of the cluster", "no answer"))
        elif not server.member:
            seen = f"{server.status}, leader {server.leader}"
            problem = _server_problem(name, database, "cluster member that knows its leader", seen)
            yield problem.with_alert("ovn-disconnected", part=database.letter, host=name)
        elif server.servers != voters:
            yield _server_problem(name, database, f"voters {_list(voters)}", _list(server.servers))
        elif server.doubled:
            yield _doubled(name, database, server.doubled)


def _with_silence_alert(problem: Problem) -> Problem:
    return problem.with_alert("daemon-silent", subject="ovn", host=problem.host)


def _server_problem(host: str, database: Database, expected: str, seen: str) -> Problem:
    return Problem(
        host,
        f"{database.schema} server",
        expected=expected,
        seen=seen,
        command=" ".join(database.status()),
        advice=f"Read `systemctl status {database.unit}` and /var/log/ovn/ovsdb-server-{database.letter}.log. "
        "Run bootstrap to start a stopped server or to get advice on a damaged database.",
        unit=database.unit,
    )


def _doubled(host: str, database: Database, addresses: frozenset[str]) -> Problem:
    return Problem(
        host,
        f"{database.schema} has stale members",
        expected="one member at each address",
        seen=f"several at {_list(addresses)}",
        command=" ".join(database.status()),
        advice=f"Find the id of the member that has sent no recent message, and run this on the Raft leader: "
        f"`ovs-appctl -t {database.control} cluster/kick {database.schema} ID`.",
    ).with_alert("stale-raft-member", part=database.letter)


def _leaders(
    topology: Topology, database: Database, servers: Mapping[str, ClusterStatus | None], counts: set[int]
) -> Iterator[Problem]:
    statuses = {name: server for name, server in servers.items() if server}
    leaders = [name for name, status in statuses.items() if status.role == "leader"]
    clusters = {status.cluster for status in statuses.values()}
    if statuses and (len(leaders) not in counts or len(clusters) != 1):
        yield Problem(
            topology.voters[0].name,
            f"{database.schema} cluster",
            expected="one cluster with one leader",
            seen=f"leaders: {_list(leaders)}; clusters: {_list(clusters)}",
            command=" ".join(database.status()),
            advice="One host has created a separate cluster. See roles/ovn/README.md."
            if len(clusters) > 1
            else "The servers elect a leader within seconds once they can reach each other. Check the routing first.",
        )


def _northd(topology: Topology, looks: Mapping[str, DaemonState], counts: set[int]) -> Iterator[Problem]:
    active = [name for name, look in looks.items() if look.northd == "active"]
    for name, look in looks.items():
        if look.northd not in {"active", "standby", "masked"}:
            yield _daemon_problem(name, "ovn-northd", "active or standby", look.northd, "status")
    if len(active) not in counts:
        yield _daemon_problem(
            topology.voters[0].name, "ovn-northd", "active on exactly one host", _list(active), "status"
        )


def _controllers(looks: Mapping[str, DaemonState]) -> Iterator[Problem]:
    for name, look in looks.items():
        if look.controller != "connected":
            problem = _daemon_problem(name, "ovn-controller", "connected", look.controller, "connection-status")
            problem = replace(problem, blocks_starts=True)
            if look.controller:
                yield problem.with_alert("ovn-disconnected", part="ovn-controller", host=name)
            else:
                yield _with_silence_alert(problem)
        if not look.forwarder:
            yield Problem(
                name,
                "ovs-vswitchd",
                expected="an answer from the daemon that forwards the instances' packets",
                seen="no answer",
                command="ovs-appctl -t ovs-vswitchd version",
                advice="Run `systemctl restart ovs-vswitchd`. `journalctl -u ovs-vswitchd` shows its log.",
                blocks_starts=True,
                unit="ovs-vswitchd.service",
            ).with_alert("daemon-silent", subject="ovn", host=name)


def _tunnels_of_working_hosts(looks: Mapping[str, DaemonState]) -> dict[str, Mapping[str, bool]]:
    return {name: look.tunnels for name, look in looks.items() if look.forwarder and look.controller == "connected"}


def _daemon_problem(host: str, daemon: str, expected: str, seen: str, question: str) -> Problem:
    return Problem(
        host,
        daemon,
        expected=expected,
        seen=seen or "no answer",
        command=f"ovn-appctl -t {daemon} {question}",
        advice=f"Read /var/log/ovn/{daemon}.log.",
        unit="" if seen else f"{daemon}.service",
    )


def unknown_chassis(host: str) -> Problem:
    """Describe the problem that a host's southbound database did not return the list of chassis."""
    return Problem(
        host,
        "southbound database",
        expected="the list of all chassis",
        seen="no answer",
        command="ovn-sbctl --no-leader-only show",
        advice="Read /var/log/ovn/ovsdb-server-sb.log.",
    )


def _chassis(topology: Topology, registered: tuple[Chassis, ...]) -> Iterator[Problem]:
    for node in topology.nodes:
        end = (topology.ovn.encapsulation, str(node.loopback))
        rows = [row for row in registered if row.name == node.name]
        if len(rows) != 1 or rows[0].encapsulations != {end}:
            seen = "; ".join(_list(f"{kind} {address}" for kind, address in row.encapsulations) for row in rows)
            advice = bootstrap_first(
                f"`meshctl bootstrap {topology.source}` configures and starts ovn-controller on this host."
            )
            yield _chassis_problem(
                node.name, f"registered once, with {end[0]} {end[1]}", seen or "not registered", advice
            )
    names = {node.name for node in topology.nodes}
    for row in registered:
        if row.name not in names:
            advice = f"If no host uses that name, run `ovn-sbctl --no-leader-only chassis-del {shlex.quote(row.name)}`."
            yield _chassis_problem(
                topology.voters[0].name,
                "only the nodes of the topology",
                f"the additional chassis {row.name!r}",
                advice,
            )


def _chassis_problem(host: str, expected: str, seen: str, advice: str) -> Problem:
    return Problem(
        host,
        "chassis in the southbound database",
        expected=expected,
        seen=seen,
        command="ovn-sbctl --no-leader-only show",
        advice=advice,
    )


def _list(values: Iterable[str]) -> str:
    return ", ".join(sorted(values)) or "none"
