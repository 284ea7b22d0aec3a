"""Open SSH connections to the hosts of a real cluster or a lab."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator, Coroutine, Iterable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from meshctl.errors import AuthError, ConnectError, HostError, HostKeyError, MeshctlError
from meshctl.host.connect import HostsUnreachableError, connect, connect_all
from meshctl.host.detour import Detour
from meshctl.host.dial import TCP_ATTEMPT, OpenSocket, open_socket
from meshctl.host.known_hosts import Confirm, KnownHosts, StrangeKeyError
from meshctl.host.ssh import SshHost
from meshctl.host.sshconfig import Login, logins, own_file, own_logins
from meshctl.host.tunnel import Tunnel
from meshctl.operations.operator import Operator
from meshctl.services.apt.versions import with_versions
from meshctl.state import StateFolder
from meshctl.topology import Node, Topology
from meshctl.topology.settings import Ssh


@asynccontextmanager
async def connect_all_hosts(
    topology: Topology,
    operator: Operator,
    state: StateFolder,
    *,
    accept_new: bool,
    renewed: frozenset[str] = frozenset(),
    confirm: Confirm | None = None,
) -> AsyncIterator[dict[str, SshHost]]:
    """Connect to all hosts, and close the connections on exit. Raises the same errors as `connect_all`.

    The nodes in `renewed` may present a changed host key, if `confirm` or the operator accepts the new key.
    """
    connector = _connector(topology, operator, state)
    known = KnownHosts(state, accept_new=accept_new, confirm=confirm, renewed=renewed)
    try:
        hosts = await connector.to_all(known)
    except HostsUnreachableError as error:
        if (trusted := await operator.trust(topology.cluster, error.errors, known)) is None:
            error.advice += _meanwhile(topology, error)
            raise
        hosts = await connector.to_all(trusted)
    try:
        yield hosts
    except MeshctlError as error:
        raise await with_versions(error, hosts) from error.__cause__
    finally:
        await asyncio.gather(*(host.close() for host in hosts.values()))


def _meanwhile(topology: Topology, error: HostsUnreachableError) -> str:
    """Return the advice on what still works if a minority of the hosts is away."""
    if 2 * len(error.errors) >= len(topology.nodes) or any(type(one) is not ConnectError for one in error.errors):
        return ""
    return (
        "\nIn a running cluster, these commands work without that host: instance, backup, restore-backup, "
        "and bootstrap --only incus_instances."
    )


@asynccontextmanager
async def connect_available_hosts(
    topology: Topology, operator: Operator, state: StateFolder
) -> AsyncIterator[tuple[dict[str, SshHost], tuple[HostError, ...]]]:
    """Yield the connections to the reachable hosts, and an error for each unreachable host.

    Raises HostsUnreachableError if no host is reachable.
    """
    connector, known = _connector(topology, operator, state), KnownHosts(state, accept_new=False)
    nodes = connector.topology.nodes
    async with _gather_connections(connector.to(node, known) for node in nodes) as (first, errors):
        key_errors = [error for error in errors if isinstance(error, StrangeKeyError)]
        trusted = await operator.trust(topology.cluster, key_errors, known)
        retry = {error.host for error in key_errors} if trusted else set()
        async with _gather_connections(connector.to(n, trusted or known) for n in nodes if n.name in retry) as (
            then,
            left,
        ):
            hosts = {node.name: {**first, **then}[node.name] for node in nodes if node.name in {**first, **then}}
            unreachable = (*(error for error in errors if error.host not in retry), *left)
            if not hosts:
                raise HostsUnreachableError(unreachable, len(nodes))
            yield hosts, unreachable


@asynccontextmanager
async def connect_for_job(
    topology: Topology, operator: Operator, state: StateFolder, *, accept_new: bool, some: bool
) -> AsyncIterator[dict[str, SshHost]]:
    """Connect to all hosts. If `some` is true, report unreachable hosts and continue without them."""
    if not some:
        async with connect_all_hosts(topology, operator, state, accept_new=accept_new) as hosts:
            yield hosts
        return
    async with connect_available_hosts(topology, operator, state) as (available, errors):
        for error in errors:
            operator.say(f"skipping an unreachable host: {error}")
        yield available


@asynccontextmanager
async def probe_hosts(
    topology: Topology, operator: Operator, state: StateFolder, *, knock: float, login: float
) -> AsyncIterator[tuple[dict[str, SshHost], tuple[HostError, ...]]]:
    """Try once to connect to each host, and yield the open connections and the connection errors.

    `knock` is the TCP connection timeout and `login` is the SSH login timeout, both in seconds. No error is raised even
    if all hosts are unreachable.
    """
    connector = _connector(topology, operator, state)
    known = KnownHosts(state, accept_new=False, confirm=None)
    limit = {"connect_timeout": login}
    tasks = [connector.to(node, known, limit, knock) for node in connector.topology.nodes]
    async with (
        _gather_connections(tasks) as direct,
        _with_detours(connector, known, *direct, limit, knock / 2) as found,
    ):
        yield found


@asynccontextmanager
async def connect_with_detours(
    topology: Topology, operator: Operator, state: StateFolder, *, majority: bool
) -> AsyncIterator[dict[str, SshHost]]:
    """Connect to all hosts, or at least to a `majority`, if necessary through their neighbours.

    A command that changes the network or reboots a host must not do so, because it would cut off its own connection.
    """
    connector, known = _connector(topology, operator, state), KnownHosts(state, accept_new=False, confirm=None)
    async with (
        connect_available_hosts(topology, operator, state) as direct,
        _with_detours(connector, known, *direct, None, topology.timeouts.stretched(TCP_ATTEMPT)) as (hosts, errors),
    ):
        refused = any(isinstance(error, HostKeyError | AuthError) for error in errors)
        if errors and (refused or not majority or len(hosts) <= len(errors)):
            raise HostsUnreachableError(errors, len(topology.nodes))
        for error in errors:
            operator.say(f"skipping an unreachable host: {error}")
        for host in (one for one in hosts.values() if one.via):
            operator.say(f"{host.name} does not answer on its management address, and is reached through {host.via}")
        yield hosts


@asynccontextmanager
async def _with_detours(  # noqa: PLR0917  (the result of the direct attempt is a pair)
    connector: "_Connector",
    known: KnownHosts,
    hosts: dict[str, SshHost],
    errors: tuple[HostError, ...],
    limit: Mapping[str, float] | None,
    knock: float,
) -> AsyncIterator[tuple[dict[str, SshHost], tuple[HostError, ...]]]:
    """Add the hosts that accept no direct connection, but one through the mesh. The others keep their first error."""

    async def reach(node: Node) -> SshHost:
        neighbour = hosts[next((port.peer for port in node.ports if port.peer in hosts), next(iter(hosts)))]
        host = await connector.to(node, known, limit, knock, Detour(neighbour, str(node.loopback)))
        host.via = neighbour.name
        return host

    nodes = connector.topology.nodes
    silent = {error.host for error in errors if hosts and type(error) is ConnectError}
    async with _gather_connections(reach(node) for node in nodes if node.name in silent) as (more, failed):
        reached, rejected = hosts | more, {one.host: one for one in failed if isinstance(one, HostKeyError)}
        left = tuple(rejected.get(error.host, error) for error in errors if error.host not in more)
        yield {node.name: reached[node.name] for node in nodes if node.name in reached}, left


def _single_attempt(node: Node, open_one: OpenSocket, seconds: float) -> OpenSocket:
    """Wrap the function that opens sockets, so that a failed connection raises ConnectError and is not retried."""

    async def knock(address: str, port: int, _seconds: float) -> socket.socket:
        try:
            async with asyncio.timeout(seconds):
                return await open_one(address, port, seconds + 1)
        except OSError as error:  # This includes TimeoutError.
            # The message from asyncio contains a Python tuple, so use the system's message.
            why = os.strerror(error.errno) if error.errno else error
            failure = "does not answer" if isinstance(error, TimeoutError) else f"can't be reached: {why}"
            raise ConnectError(node.name, f"port {port} of {address} {failure}") from error

    return knock


@asynccontextmanager
async def _gather_connections(
    tasks: Iterable[Coroutine[Any, Any, SshHost]],
) -> AsyncIterator[tuple[dict[str, SshHost], tuple[HostError, ...]]]:
    results = await asyncio.gather(*tasks, return_exceptions=True)
    hosts = {result.name: result for result in results if isinstance(result, SshHost)}
    try:
        errors = [result for result in results if isinstance(result, BaseException)]
        expected = [error for error in errors if isinstance(error, HostError)]
        for error in errors:
            if error not in expected:
                raise error
        yield hosts, tuple(expected)
    except MeshctlError as error:
        raise await with_versions(error, hosts) from error.__cause__
    finally:
        await asyncio.gather(*(host.close() for host in hosts.values()))


@dataclass(frozen=True)
class _Connector:
    """The settings for connecting to hosts: their addresses, their logins and the function that opens sockets."""

    topology: Topology
    open_socket: OpenSocket = open_socket
    logins: Mapping[str, Login] = field(default_factory=dict)

    def to_all(self, known: KnownHosts) -> Coroutine[Any, Any, dict[str, SshHost]]:
        """Connect to all hosts, and fail if any host is unreachable."""
        return connect_all(self.topology, known, open_socket=self.open_socket, logins=self.logins)

    def to(
        self,
        node: Node,
        known: KnownHosts,
        limit: Mapping[str, float] | None = None,
        knock: float | None = None,
        detour: Detour | None = None,
    ) -> Coroutine[Any, Any, SshHost]:
        """Connect to one host.

        `limit` overrides the SSH timeouts. `knock` is a TCP connection timeout in seconds. If `knock` is given, a
        failed connection is not retried.
        """
        login = self.logins.get(node.name)
        ssh: Ssh = (login.ssh if login else self.topology.ssh).model_copy(update=limit)
        opening = detour or (login.open_socket if login else self.open_socket)
        if knock:  # A host behind a jump host gets the full login timeout.
            opening = _single_attempt(node, opening, ssh.connect_timeout if isinstance(opening, Tunnel) else knock)
        reach = partial(connect, node, ssh, open_socket=opening, timeouts=self.topology.timeouts)
        if login is None:
            return reach(known)
        return reach(login.trusting(known), stated=login.stated)


def _connector(topology: Topology, operator: Operator, state: StateFolder) -> _Connector:
    """Return the connection settings for the lab or for real hosts. Real hosts use the SSH configuration file."""
    if operator.lab is not None:
        return _lab_connector(topology, operator.lab_name(topology), state)
    if operator.ssh_config is None:
        found = own_logins(own_file(), topology.nodes, topology.ssh)
    else:
        found = logins(operator.ssh_config, topology.nodes, topology.ssh)
    if not found:
        return _Connector(topology)
    nodes = tuple(replace(node, management=found[node.name].address) for node in topology.nodes)
    return _Connector(replace(topology, nodes=nodes), logins=found)


def _lab_connector(topology: Topology, name: str, state: StateFolder) -> _Connector:
    """Return the settings for connecting to the hosts of a lab, which is a test cluster on this machine.

    meshctl logs in with the lab's SSH key and opens each connection from inside the lab's network.

    Lab hosts have their own SSH host keys, so the host keys in the topology are ignored. meshctl copies the lab's host
    keys to the lab's state directory only once, on first use. When `lab renew` later recreates a host, that host gets a
    new host key. meshctl treats the new key as unknown, as it would for a real replacement machine.
    """
    from meshctl.lab import running, sockets  # noqa: PLC0415  (needed only for a lab)
    from meshctl.lab.names import paths  # noqa: PLC0415

    hosts = {host.name: host.management.partition("/")[0] for host in running.existing_plan(name).hosts}
    named = {node.name: hosts.get(node.name, "") for node in topology.nodes if not node.management_address}
    at = paths(name)
    known, recorded = at.known_hosts.read_bytes(), state.read_secret(state.known_hosts.name)
    if recorded is None or (state.path != at.state and recorded != known):
        state.write_secret(state.known_hosts.name, known)
    rehearsed = replace(
        topology,
        ssh=topology.ssh.model_copy(update={"identity": str(at.ssh_key)}),
        nodes=tuple(
            replace(node, host_key=None, management=named.get(node.name) or node.management) for node in topology.nodes
        ),
    )

    async def inside(address: str, port: int, seconds: float) -> socket.socket:
        return await sockets.connect(name, address, port, min(seconds, TCP_ATTEMPT))

    return _Connector(rehearsed, inside)
