"""What is wrong with OVN, from the hosts' answers. Pure functions."""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from meshctl.contract.role import Problem
from meshctl.topology import Node, Topology, bracketed

from .databases import Database, databases
from .parse import Chassis, ClusterStatus


@dataclass(frozen=True, slots=True)
class Look:
    """What the gate found on a host."""

    servers: Mapping[str, ClusterStatus | None]
    """By the database's letter; None where the server doesn't answer."""
    northd: str
    """active, standby, or what it said instead; masked until an upgrade to another release is over."""
    controller: str
    """connected, not connected, or what it said instead."""
    forwarder: bool
    """Whether ovs-vswitchd answers."""


def judge(topology: Topology, looks: Mapping[str, Look], chassis: tuple[Chassis, ...] | None) -> Iterator[Problem]:
    """Every fault: clusters, northd, controllers, and chassis unless no host could be asked for them (None).

    While a cluster waits for its other hosts, northd and controllers wait for it: that is one fault. Where these
    hosts answer and their servers don't, waiting won't help: the servers are the fault.
    """
    waits = False
    for database in databases(topology):
        servers = {name: look.servers[database.letter] for name, look in looks.items()}
        if too_few := _too_few(topology, database, servers):
            silent = {name: None for name, server in servers.items() if server is None}
            yield from _servers(topology, database, silent) if silent else [too_few]
            waits = True
            continue
        yield from _servers(topology, database, servers)
        yield from _leaders(topology, database, servers)
    if not waits:
        yield from _northd(topology, looks)
        yield from _controllers(looks)
    if chassis is not None:
        yield from _chassis(topology, chassis)


def port_problem(node: Node, fault: str, port: str) -> Problem:
    """A port that isn't as it should be: `plain` answers without TLS, `no-tls` does not answer with it."""
    name, expected = f"OVN's port {port}", "TLS with the cluster's certificates, and nothing else"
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
        advice="Is the server running, is a firewall in between, do the certificates fit (`meshctl verify`: pki)?",
    )


def _too_few(topology: Topology, database: Database, servers: Mapping[str, ClusterStatus | None]) -> Problem | None:
    """A cluster that waits for its other hosts, as when power comes back to one after the other."""
    here = [name for name, server in servers.items() if server]
    away = [node.name for node in topology.nodes if node.name not in here]
    missing = len(topology.nodes) // 2 + 1 - len(here)
    if not here or missing <= 0 or any(server.member for server in servers.values() if server):
        return None
    more = "one more host" if missing == 1 else f"{missing} more hosts"
    return Problem(
        here[0],
        f"{database.schema} waits for {more}",
        expected=f"servers on {len(topology.nodes) // 2 + 1} of {len(topology.nodes)} hosts",
        seen=_list(here),
        command=" ".join(database.status()),
        advice=f"It recovers by itself as soon as {more} of {_list(away)} can be reached and run {database.unit}.",
    )


def _servers(topology: Topology, database: Database, servers: Mapping[str, ClusterStatus | None]) -> Iterator[Problem]:
    voters = frozenset(database.raft(node) for node in topology.nodes)
    for name, server in servers.items():
        if server is None:
            yield _server_problem(name, database, "a member of the cluster", "no answer")
        elif not server.member:
            seen = f"{server.status}, leader {server.leader}"
            yield _server_problem(name, database, "cluster member that knows its leader", seen)
        elif server.servers != voters:
            yield _server_problem(name, database, f"voters {_list(voters)}", _list(server.servers))
        elif server.doubled:
            yield _doubled(name, database, server.doubled)


def _server_problem(host: str, database: Database, expected: str, seen: str) -> Problem:
    return Problem(
        host,
        f"{database.schema} server",
        expected=expected,
        seen=seen,
        command=" ".join(database.status()),
        advice=f"Read `systemctl status {database.unit}` and /var/log/ovn/ovsdb-server-{database.letter}.log. "
        "A bootstrap starts a stopped server, and says what to do about a damaged database.",
    )


def _doubled(host: str, database: Database, addresses: frozenset[str]) -> Problem:
    return Problem(
        host,
        f"{database.schema} has stale members",
        expected="one member at each address",
        seen=f"several at {_list(addresses)}",
        command=" ".join(database.status()),
        advice=f"On the leader, with the id of the one without a recent message: "
        f"`ovs-appctl -t {database.control} cluster/kick {database.schema} ID`.",
    )


def _leaders(topology: Topology, database: Database, servers: Mapping[str, ClusterStatus | None]) -> Iterator[Problem]:
    statuses = {name: server for name, server in servers.items() if server}
    leaders = [name for name, status in statuses.items() if status.role == "leader"]
    clusters = {status.cluster for status in statuses.values()}
    if statuses and (len(leaders) != 1 or len(clusters) != 1):
        yield Problem(
            topology.nodes[0].name,
            f"{database.schema} cluster",
            expected="one cluster with one leader",
            seen=f"leaders: {_list(leaders)}; clusters: {_list(clusters)}",
            command=" ".join(database.status()),
            advice="Two clusters: one host created its own. See roles/ovn/README.md."
            if len(clusters) > 1
            else "They elect one within seconds when they reach each other: look at the gate of frr first.",
        )


def _northd(topology: Topology, looks: Mapping[str, Look]) -> Iterator[Problem]:
    active = [name for name, look in looks.items() if look.northd == "active"]
    for name, look in looks.items():
        if look.northd not in {"active", "standby", "masked"}:
            yield _daemon_problem(name, "ovn-northd", "active or standby", look.northd, "status")
    if len(active) != 1:
        yield _daemon_problem(topology.nodes[0].name, "ovn-northd", "active exactly once", _list(active), "status")


def _controllers(looks: Mapping[str, Look]) -> Iterator[Problem]:
    for name, look in looks.items():
        if look.controller != "connected":
            yield _daemon_problem(name, "ovn-controller", "connected", look.controller, "connection-status")
        if not look.forwarder:
            yield Problem(
                name,
                "ovs-vswitchd",
                expected="an answer: it forwards the instances' packets",
                seen="no answer",
                command="ovs-appctl -t ovs-vswitchd version",
                advice="`systemctl restart ovs-vswitchd` starts it again; `journalctl -u ovs-vswitchd` has its log.",
            )


def _daemon_problem(host: str, daemon: str, expected: str, seen: str, question: str) -> Problem:
    return Problem(
        host,
        daemon,
        expected=expected,
        seen=seen or "no answer",
        command=f"ovn-appctl -t {daemon} {question}",
        advice=f"Read /var/log/ovn/{daemon}.log.",
    )


def unknown_chassis(host: str) -> Problem:
    """The host's own southbound database doesn't say who is registered."""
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
            advice = f"`meshctl bootstrap {topology.source}` configures and starts its ovn-controller."
            yield _chassis_problem(node.name, f"once, with {end[0]} {end[1]}", seen or "not registered", advice)
    names = {node.name for node in topology.nodes}
    for row in registered:
        if row.name not in names:
            advice = f"If no host uses that name: `ovn-sbctl --no-leader-only chassis-del {shlex.quote(row.name)}`."
            yield _chassis_problem(
                topology.nodes[0].name, "only the nodes of the topology", f"{row.name!r}, too", advice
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
