"""Functions that open SSH connections to one host or to all hosts of a topology."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial

import asyncssh

from meshctl.errors import AuthError, ConnectError, HostError, HostsError
from meshctl.host import quoting
from meshctl.host.channel import Channels
from meshctl.host.dial import KEEPALIVE, Dialer, OpenSocket, open_socket
from meshctl.host.identity import TOPOLOGY, Stated
from meshctl.host.known_hosts import KnownHosts, share_advice
from meshctl.host.ssh import SshHost
from meshctl.host.sshconfig import Login
from meshctl.reminders import waiting_for
from meshctl.topology.model import Node, Topology
from meshctl.topology.settings import Ssh, Timeouts

SUDO_TIMEOUT = 40.0
"""The timeout in seconds for the first sudo call. sudo resolves the hostname, which takes 30 s if DNS is down."""


class HostsUnreachableError(HostsError):
    """Some hosts could not be reached."""

    errors: tuple[HostError, ...]

    def __init__(self, errors: Sequence[HostError], total: int) -> None:
        super().__init__(errors, f"{len(errors)} of {total} hosts can't be reached:")


async def connect(
    node: Node,
    ssh: Ssh,
    known_hosts: KnownHosts,
    *,
    open_socket: OpenSocket = open_socket,
    stated: Stated = TOPOLOGY,
    timeouts: Timeouts = Timeouts(),  # noqa: B008  (frozen)
) -> SshHost:
    """Connect to a node and check that the user can become root.

    The connection is retried for `ssh.connect_timeout` seconds, because the host may be booting. Raises ConnectError if
    the host does not respond, HostKeyError if its key is not trusted, and AuthError if the login or sudo fails.
    """
    return await _connect(node, Dialer(ssh, known_hosts, open_socket, KEEPALIVE * timeouts.slow, stated), timeouts)


async def connect_all(
    topology: Topology,
    known_hosts: KnownHosts,
    *,
    open_socket: OpenSocket = open_socket,
    logins: Mapping[str, Login] | None = None,
) -> dict[str, SshHost]:
    """Connect to all hosts in parallel and return them by name, in topology order.

    `logins` overrides the topology's SSH settings for individual hosts. If any host fails, all connections are closed
    and HostsUnreachableError is raised with the error of each failed host.
    """
    slow = topology.timeouts.slow
    shared = Dialer(topology.ssh, known_hosts, open_socket, KEEPALIVE * slow)
    dialers = {
        name: Dialer(login.ssh, login.trusting(known_hosts), login.open_socket, KEEPALIVE * slow, login.stated)
        for name, login in (logins or {}).items()
    }
    tasks = [
        asyncio.create_task(
            _connect(node, dialers.get(node.name, shared), topology.timeouts), name=f"connect {node.name}"
        )
        for node in topology.nodes
    ]
    try:
        results = await asyncio.gather(*tasks, return_exceptions=True)
    except asyncio.CancelledError:
        await _close(await asyncio.gather(*tasks, return_exceptions=True))
        raise
    if failures := [result for result in results if isinstance(result, BaseException)]:
        await _close(results)
        raise _combined_error(failures, len(tasks), known_hosts)
    return {host.name: host for host in results if isinstance(host, SshHost)}


def _combined_error(failures: Sequence[BaseException], total: int, known_hosts: KnownHosts) -> BaseException:
    """Return the first unexpected exception, or else one error that combines all connection failures."""
    expected = [failure for failure in failures if isinstance(failure, HostError)]
    share_advice(expected, known_hosts.state.known_hosts)
    defects = (failure for failure in failures if not isinstance(failure, HostError))
    return next(defects, HostsUnreachableError(expected, total))


async def _close(results: list[SshHost | BaseException]) -> None:
    await asyncio.gather(*(result.close() for result in results if isinstance(result, SshHost)))


async def _connect(node: Node, dialer: Dialer, timeouts: Timeouts) -> SshHost:
    seconds = timeouts.unless_set(dialer.ssh, "connect_timeout")
    dialer = replace(dialer, ssh=dialer.ssh.model_copy(update={"connect_timeout": seconds}))
    # A reminder would interrupt the question about a host key.
    wait = waiting_for(f"an SSH connection to {node.name}", timeout=seconds)
    with nullcontext() if dialer.known_hosts.confirm else wait:
        connection = await dialer.dial(node)
    sudo = dialer.ssh.user != "root"
    if sudo:
        try:
            await _check_sudo(node, dialer, connection)
        except BaseException:
            connection.abort()
            raise
    dial = partial(dialer.dial, node)
    return SshHost(
        node.name, connection, dial, sudo=sudo, usual=timeouts.unless_set(timeouts, "command"), slow=timeouts.slow
    )


async def _check_sudo(node: Node, dialer: Dialer, connection: asyncssh.SSHClientConnection) -> None:
    user, origin = dialer.ssh.user, dialer.stated
    line = quoting.one_line(["true"], SUDO_TIMEOUT, sudo=True)
    try:
        async with asyncio.timeout(SUDO_TIMEOUT):
            result = await Channels(node.name, connection).execute(
                quoting.ONE_COMMAND, line, "the initial `sudo -n true`"
            )
    except TimeoutError:
        raise ConnectError(
            node.name,
            f"`sudo -n true` did not finish within {SUDO_TIMEOUT:g} s",
            advice="sudo waits for DNS if the host cannot resolve its own name. Add the name to its /etc/hosts.",
        ) from None
    if result.status == 0:
        return
    stderr = " / ".join(result.stderr.decode(errors="replace").strip().splitlines()[-2:])
    if result.status == 127:  # noqa: PLR2004  (the shell's "not found")
        advice = "Install sudo on that host."
    else:
        advice = f"Run as root on that host: echo '{user} ALL=(ALL:ALL) NOPASSWD: ALL' > /etc/sudoers.d/meshctl"
    advice += f" Or log in as root by setting {origin.user} in {origin.place}."
    raise AuthError(node.name, f"{user} can't become root without a password: {stderr}", advice=advice)
