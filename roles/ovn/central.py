"""Inspect and start one host's OVN databases and northd, and create or join the database clusters."""

import asyncio
import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from meshctl.agent.host_processes import command_lines_of
from meshctl.errors import CommandTimeout
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.removal import erase
from meshctl.services.systemd.units import Unit, refuse_masked, reload_if_stale, start_units, units
from meshctl.topology import Node, Topology

from . import parse
from .databases import (
    CONTROLLER,
    FORWARDER,
    NORTHD,
    SERVER_ARGUMENTS,
    UMBRELLAS,
    Database,
    databases,
    election_timer,
    northd_arguments,
)

# $1 is the database file. $2 is a query for user data, which is run only on a standalone database. A power loss while
# ovn-ctl creates the package's initial database leaves a file that is empty or that ovsdb-tool cannot read (status 1).
# An unreadable file is still searched for logical networks: its second line is the schema, and each transaction is
# another line of JSON.
STORE = r"""
test -s "$1" || { echo absent; exit; }
if [ "$(head -c 13 "$1" | tr -d '\0')" = "OVSDB CLUSTER" ]; then
    echo clustered; ovsdb-tool db-local-address "$1"; ovsdb-tool db-cid "$1" 2>/dev/null || true; exit
fi
rows=$(ovsdb-tool query "$1" "$2") && { printf 'standalone\n%s\n' "$rows"; exit; }
status=$?; [ $status = 1 ] || exit $status
echo damaged; sed 1,2d "$1" | grep -ac '"Logical_\(Switch\|Router\)":{' || [ $? = 1 ]
"""

# ovsdb-tool does not overwrite files, so a draft from an interrupted run must be removed first. The packages of
# OVN 26.03 do not contain the directory.
_DRAFT = 'mkdir -p "${2%/*}"; rm -f "$2"; exec ovsdb-tool "$@"'

START_TIMEOUT = 60.0
"""Seconds to wait for a server to join its cluster and to open its port."""

_STATUS_TIMEOUT = 5.0  # The query is local. Most callers retry if a server is busy for longer.


@dataclass(frozen=True, slots=True)
class Server:
    """The state of one database server on one host."""

    store: parse.Store
    active: bool
    arguments: frozenset[str]
    """The arguments of the server process; empty if it is not running."""
    targets: frozenset[str]
    """The addresses on which the server listens; empty until it has joined its cluster and received data."""
    former: frozenset[str]
    """The stale Raft member ids that the host had before it lost its database."""

    def settled(self, database: Database) -> bool:
        """Return whether the server needs no change."""
        return (
            self.store.member
            and self.active
            and self.arguments >= SERVER_ARGUMENTS
            and self.targets == {database.listener}
            and not self.former
        )


@dataclass(frozen=True, slots=True)
class Northd:
    """The state of ovn-northd on one host."""

    unit: Unit
    arguments: frozenset[str]

    def settled(self, topology: Topology) -> bool:
        """Return whether northd runs with this cluster's addresses and certificates, or is masked for an upgrade."""
        return self.unit.masked or (self.unit.active and self.arguments >= northd_arguments(topology))


@dataclass(frozen=True, slots=True)
class OvnState:
    """The state of OVN on one host before any change."""

    servers: Mapping[str, Server]
    """The database servers, keyed by `nb` or `sb`."""
    northd: Northd
    controller: bool
    """Whether ovn-controller runs."""
    forwarder: bool
    """Whether ovs-vswitchd is running.

    If the Open vSwitch database starts too slowly, ovs-vswitchd stays stopped even though the database later answers.
    """
    asleep: tuple[str, ...]
    """The OVN units that should start at boot but are not enabled."""


async def read_stores(host: Host, topology: Topology) -> dict[str, parse.Store]:
    """Return the state of each database file, keyed by `nb` or `sb`."""
    both = databases(topology)
    stores = await asyncio.gather(*(_read_store(host, database) for database in both))
    return {database.letter: store for database, store in zip(both, stores, strict=True)}


async def _read_store(host: Host, database: Database) -> parse.Store:
    tables = ["Logical_Switch", "Logical_Router"] if database.letter == "nb" else []
    question = json.dumps([database.schema, *(select(table, "name") for table in tables)])
    answer = await host.query(["sh", "-c", STORE, "sh", database.file, question])
    return parse_output(host.name, answer.argv, parse.store, answer.stdout)


async def read_state(host: Host, topology: Topology, stores: Mapping[str, parse.Store]) -> OvnState:
    """Read the state of the host's OVN units, processes and servers in one round trip."""
    both = databases(topology)
    seen, own, running, targets, statuses = await asyncio.gather(
        units(host, *(database.unit for database in both), CONTROLLER, FORWARDER, *UMBRELLAS, files=False),
        units(host, NORTHD),
        running_processes(host, "ovsdb-server,ovn-northd"),
        asyncio.gather(*(listeners(host, database) for database in both)),
        asyncio.gather(*(status_or_none(host, database) for database in both)),
    )
    refuse_masked(host, seen.values())
    servers = {
        database.letter: Server(
            stores[database.letter],
            seen[database.unit].active,
            next((arguments for arguments in running if database.file in arguments), frozenset()),
            found,
            status.former if status else frozenset(),
        )
        for database, found, status in zip(both, targets, statuses, strict=True)
    }
    northd = next((arguments for arguments in running if "ovn-northd" in arguments), frozenset())
    asleep = tuple(unit for unit in UMBRELLAS if not seen[unit].enabled)
    return OvnState(servers, Northd(own[NORTHD], northd), seen[CONTROLLER].active, seen[FORWARDER].active, asleep)


async def erase_drafts(host: Host, topology: Topology) -> None:
    """Remove the temporary database files (`*.draft`) that an interrupted run left behind.

    Removing them is safe, because no database server reads these files. After a power loss, ovn-ctl joins the cluster
    without them.
    """
    await erase(
        host,
        *(database.draft for database in databases(topology)),
        reason="an interrupted run left a temporary database",
    )


async def running_processes(host: Host, names: str) -> tuple[frozenset[str], ...]:
    """Return the command-line arguments of the host's own processes with the given names.

    The arguments differ from the configuration files if a process has not been restarted since the files changed.
    """
    return parse.processes((await host.query(["sh", "-c", command_lines_of(names)])).stdout)


@dataclass(frozen=True, slots=True)
class Central:
    """The databases and northd of one host."""

    host: Host
    node: Node
    topology: Topology

    async def converge(self, database: Database, seen: Server, creator: Host) -> None:
        """Make the host's database server join or create its Raft cluster and listen for clients.

        If the host has a standalone database file, a copy is saved first, even if the file is damaged.
        """
        if seen.settled(database):
            return
        creates = creator.name == self.host.name
        # If the first host lost power before it created the cluster, its server now waits to join one.
        if seen.store.kind != "clustered" or (creates and not seen.store.member):
            await self._enter(database, seen.store, creator)
        elif not (seen.active and seen.arguments >= SERVER_ARGUMENTS):
            reason = "the server does not use the cluster's TLS files" if seen.active else "the server is not running"
            await start_units(self.host, database.unit, reason=f"{database.schema}: {reason}", restart=True)
        what = f"the {database.schema} server to join its cluster and listen"
        await self.host.until(what, lambda: _why_not_listening(self.host, database), timeout=START_TIMEOUT, every=0.1)
        await self._remove_former_members(database)

    async def _remove_former_members(self, database: Database) -> None:
        """Remove this host's old member ids from the Raft cluster.

        If a host loses its database file, ovn-ctl rejoins the cluster under a new id at boot, and the old id remains.
        """

        async def listed() -> str:
            now = await status_or_none(self.host, database)
            return ", ".join(sorted(now.former)) if now else "no answer"

        seen = await status_or_none(self.host, database)
        for member in sorted(seen.former) if seen else ():
            argv = ["ovs-appctl", "-t", database.control, "cluster/kick", database.schema, member]
            await self.host.run(
                argv, reason=f"{self.node.name} was member {member} before it lost its {database.schema}"
            )
        what = f"{database.schema} to drop the stale member of {self.node.name}"
        await self.host.until(what, listed, timeout=START_TIMEOUT, every=0.1)

    async def ready_northd(self, northd: Northd, *, rewritten: bool) -> None:
        """Reload northd's unit if it changed, and stop northd if it uses the wrong databases or no TLS."""
        if rewritten:
            await self.host.run(["systemctl", "daemon-reload"], reason="northd's unit has changed")
        elif northd.unit.stale:
            await reload_if_stale(self.host, NORTHD, reason="northd's unit has changed")
        if northd.unit.active and not northd.settled(self.topology):
            reason = "northd runs with different databases or without TLS"
            await self.host.run(["systemctl", "stop", NORTHD], reason=reason)

    async def start_northd(self, northd: Northd) -> None:
        """Start northd unless it is masked or already runs with this cluster's addresses."""
        if not northd.settled(self.topology):
            await start_units(self.host, NORTHD, reason="northd is not running")

    async def _enter(self, database: Database, store: parse.Store, creator: Host) -> None:
        creates = creator.name == self.host.name
        found = "waiting for a cluster that was never created" if store.kind == "clustered" else store.kind
        reason = f"{database.schema} is {found}; this host {'creates' if creates else 'joins'} the cluster"
        # Stop the server's own unit. If ovn-central is stopped and immediately started, the servers find their old pid
        # files and stay stopped.
        await self.host.run(["systemctl", "stop", database.unit], reason=reason)
        if store.kind in {"standalone", "damaged"}:
            await _save(self.host, database, reason)
        if creates:
            command = self._create_arguments(database, store)
        else:
            what = f"{database.schema} on {creator.name} to be ready before continuing"
            await self.host.until(
                what,
                lambda: _why_not_listening(creator, database, set_listener=False),
                timeout=START_TIMEOUT,
                every=0.1,
            )
            await self._remove_stale_raft_member(database, creator)
            command = self._join_arguments(database, creator)
        await self.host.run(["sh", "-c", _DRAFT, "sh", *command], reason=reason)
        await self.host.run(["mv", "-f", database.draft, database.file], reason=reason)
        await start_units(self.host, database.unit, reason=reason)

    async def _remove_stale_raft_member(self, database: Database, creator: Host) -> None:
        """Remove this host's old Raft membership after the host has lost its database file.

        Until it is removed, the old member still counts towards the size of the quorum.
        """
        address = database.raft(self.node)

        async def listed() -> str:
            seen = await status_or_none(creator, database)
            return "no answer" if seen is None else f"{address} is still a member" if address in seen.servers else ""

        former = await status_or_none(creator, database)
        if former and address in former.servers:
            argv = ["ovs-appctl", "-t", database.control, "cluster/kick", database.schema, address]
            await creator.run(argv, reason=f"{self.node.name} has lost its copy of {database.schema}", ok=None)
            what = f"{database.schema} to drop the stale member of {self.node.name}"
            await creator.until(what, listed, timeout=START_TIMEOUT, every=0.1)

    def _create_arguments(self, database: Database, store: parse.Store) -> list[str]:
        source = database.file if store.kind == "standalone" else database.schema_file
        return ["create-cluster", database.draft, source, database.raft(self.node), election_timer(self.topology)]

    def _join_arguments(self, database: Database, creator: Host) -> list[str]:
        remote = database.raft(self.topology.node(creator.name))
        return ["join-cluster", database.draft, database.schema, database.raft(self.node), remote]


async def _save(host: Host, database: Database, reason: str) -> None:
    """Save a copy of a standalone database, with a checksum in its name so that no earlier copy is overwritten."""
    checksum = (await host.query(["cksum", database.file])).stdout.split()[0]
    await host.run(["cp", "-p", database.file, f"{database.file}.standalone-{checksum}"], reason=reason)


async def _why_not_listening(host: Host, database: Database, *, set_listener: bool = True) -> str:
    """Return why the server is not yet a listening cluster member, or "" if it is.

    If the server is the Raft leader, this function also configures the address on which the database listens for
    clients. That setting is replicated to all members. With `set_listener=False`, only membership is checked.
    """
    seen, targets = await asyncio.gather(status_or_none(host, database), listeners(host, database))
    if seen is None:
        return "no answer"
    if not seen.member:
        return f"{seen.status}, leader {seen.leader}"
    if not set_listener or targets == {database.listener}:
        return ""
    if seen.role == "leader":
        ctl = f"ovn-{database.letter}ctl"
        listens = ", ".join(sorted(targets)) or "its local socket only"
        command = [ctl, f"--db={database.socket}", f"--timeout={host.patience(5)}", "set-connection", database.listener]
        # The command fails if leadership has just moved. The caller then retries.
        await host.run(command, reason=f"{database.schema} listens on {listens}", ok=None)
    return "the server is a member but is not listening yet"


async def status(
    host: Host,
    database: Database,
    timeout: float = _STATUS_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
) -> parse.ClusterStatus | None:
    """Return the Raft status of the host's database server, or None if the server is stopped or not clustered.

    Raises CommandTimeout if the server hangs, and ParseError if its output is not recognised. Returning None in these
    cases could make a caller assume that the server is stopped and replace its data.
    """
    answer = await host.query(database.status(), timeout=timeout, ok=None)
    return parse_output(host.name, answer.argv, parse.cluster_status, answer.stdout) if answer.ok else None


async def status_or_none(host: Host, database: Database) -> parse.ClusterStatus | None:
    """Return the Raft status like `status`, but return None if the server hangs.

    This is for callers that retry or only report the result.
    """
    try:
        return await status(host, database)
    except CommandTimeout:
        return None


async def listeners(host: Host, database: Database) -> frozenset[str]:
    """Return the addresses on which the server listens, or an empty set if it does not answer."""
    answer = await host.query(client_query(host, database, select("Connection", "target")), ok=None)
    try:
        return parse.targets(answer.stdout)
    except ValueError:
        return frozenset()


def client_query(host: Host, database: Database, *operations: dict[str, Any]) -> list[str]:
    """Return the command that queries the host's local database server, which may be a follower."""
    transaction = json.dumps([database.schema, *operations])
    return ["ovsdb-client", "-t", host.reply_timeout(3), "--format=json", "query", database.socket, transaction]


def select(table: str, *columns: str) -> dict[str, Any]:
    """Return the OVSDB operation that selects the given columns from all rows of a table."""
    return {"op": "select", "table": table, "where": [], "columns": list(columns)}
