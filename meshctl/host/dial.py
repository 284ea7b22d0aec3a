"""Setup of an SSH connection: the TCP connection, host key verification and login.

Errors from asyncssh and from sockets are translated into meshctl errors here.
"""

import asyncio
import os
import socket
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

import asyncssh
from tenacity import AsyncRetrying, retry_if_exception_type, stop_before_delay, wait_random_exponential

from meshctl.errors import AuthError, ConnectError, HostKeyError, LoginStalledError
from meshctl.host import identity
from meshctl.host.known_hosts import KnownHosts, Trust
from meshctl.topology.model import Node
from meshctl.topology.settings import Ssh

OpenSocket = Callable[[str, int, float], Awaitable[socket.socket]]
"""A function that returns a connected, non-blocking socket for an address, a port and a timeout in seconds.

If the function gives up before the timeout (see TCP_ATTEMPT), it is called again.
"""

TCP_ATTEMPT = 3.0
"""The timeout in seconds for one TCP connection attempt.

Short, repeated attempts reach a booting host sooner, because the kernel retransmits SYN packets at growing intervals.
"""

KEEPALIVE = 2.0
"""The SSH keepalive interval in seconds, which is multiplied by `timeouts.slow`.

The connection is closed after three unanswered keepalives.
"""


class _NotYetError(Exception):
    """A connection attempt failed and should be retried. `error` is raised if no retry succeeds."""

    def __init__(self, error: ConnectError) -> None:
        super().__init__(error.message)
        self.error = error


async def open_socket(
    address: str, port: int, seconds: float, family: socket.AddressFamily = socket.AF_UNSPEC
) -> socket.socket:
    """Open a direct TCP connection, trying each address of the host name in turn.

    Raises OSError or TimeoutError if no address accepts the connection.
    """
    seconds = min(seconds, TCP_ATTEMPT)
    async with asyncio.timeout(seconds):
        loop = asyncio.get_running_loop()
        found = await loop.getaddrinfo(address, port, family=family, type=socket.SOCK_STREAM)
        for kind, _, _, _, place in found[:-1]:
            with suppress(OSError):  # This includes TimeoutError.
                return await _connect_socket(kind, place, seconds / len(found))
        return await _connect_socket(found[-1][0], found[-1][-1], seconds)


async def _connect_socket(kind: socket.AddressFamily, place: tuple[Any, ...], seconds: float) -> socket.socket:
    sock = socket.socket(kind, socket.SOCK_STREAM)
    try:
        sock.setblocking(False)
        async with asyncio.timeout(seconds):
            await asyncio.get_running_loop().sock_connect(sock, place)
    except BaseException:
        sock.close()
        raise
    return sock


class _Client(asyncssh.SSHClient):
    """An SSH client that accepts a host key if it is recorded, or if it was approved for an unknown host."""

    def __init__(
        self,
        trust: Trust,
        agent: identity.Agent | None,
        *,
        believe: asyncssh.SSHKey | None = None,
        accept_new: bool = False,
    ) -> None:
        self.trust = trust
        self._agent, self._asked = agent, False
        self.shown: asyncssh.SSHKey | None = None
        self.connected = False
        self._believe = believe
        self._accept_new = accept_new

    @property
    def unknown(self) -> asyncssh.SSHKey | None:
        """The key that the host presented, if the host has no recorded key and the key is not revoked."""
        return None if self.trust.keys or self.shown in self.trust.revoked else self.shown

    def connection_made(self, conn: asyncssh.SSHClientConnection) -> None:
        """Record that asyncssh now owns the socket."""
        del conn
        self.connected = True
        self._asked = False

    async def public_key_auth_requested(self) -> list[asyncssh.SSHKeyPair] | None:
        """Offer the SSH agent's keys once per login, after the key files were rejected."""
        if self._agent is None or self._asked:
            return None
        self._asked = True
        return await self._agent.keys()

    def connection_lost(self, exc: Exception | None) -> None:
        """Close the connection to the SSH agent."""
        del exc
        if self._agent:
            self._agent.close()

    def validate_host_public_key(self, host: str, addr: str, port: int, key: asyncssh.SSHKey) -> bool:
        del host, addr, port
        self.shown = key
        if key in self.trust.revoked:
            return False
        if self.trust.keys:
            return key in self.trust.keys
        return self._accept_new or key == self._believe


@dataclass
class Dialer:
    """A factory for SSH connections to hosts that share the same login settings."""

    ssh: Ssh
    known_hosts: KnownHosts
    open_socket: OpenSocket = field(default=open_socket)
    keepalive: float = KEEPALIVE
    stated: identity.Stated = identity.TOPOLOGY
    _identity: identity.Identity | None = None

    async def dial(self, node: Node, seconds: float | None = None) -> asyncssh.SSHClientConnection:
        """Connect and log in to a node, retrying for `seconds` (default: `ssh.connect_timeout`).

        Raises HostKeyError and AuthError immediately, and ConnectError at the timeout. Time spent at the prompt for an
        unknown host key does not count.
        """
        limit = self.ssh.connect_timeout if seconds is None else seconds
        trust = self.known_hosts.trust(node, self.ssh.port)
        if self._identity is None:
            self._identity = identity.load(self.ssh, node.name, self.stated)
        agent = replace(self._identity.last) if self._identity.last else None
        client = _Client(trust, agent, accept_new=self.known_hosts.accept_new or self.known_hosts.unasked)
        try:
            connection = await self._patiently(node, client, limit)
        except HostKeyError:
            shown = client.shown
            if shown is None or not self.known_hosts.undecided(node, trust, shown):
                raise
            if not await self.known_hosts.allows(node, shown):
                raise
            client = _Client(replace(trust, keys=()), agent, believe=shown)
            connection = await self._patiently(node, client, limit)
        try:
            if client.shown is not None and (client.unknown is not None or trust.borrowed):
                self.known_hosts.record(node, self.ssh.port, client.shown)
        except BaseException:
            connection.abort()
            raise
        return connection

    async def _patiently(self, node: Node, client: "_Client", limit: float) -> asyncssh.SSHClientConnection:
        deadline = time.monotonic() + limit
        retrying = AsyncRetrying(
            retry=retry_if_exception_type(_NotYetError),
            stop=stop_before_delay(limit),
            wait=wait_random_exponential(multiplier=0.2, max=2),
            reraise=True,
        )
        try:
            return await retrying(self._attempt, node, client, deadline)
        except _NotYetError as last:
            error = last.error
            error.args = (f"{error.message}; tried for {round(limit, 1):g} s",)
            error.message = error.args[0]
            raise error from last.__cause__

    async def _attempt(self, node: Node, client: "_Client", deadline: float) -> asyncssh.SSHClientConnection:
        client.connected = False
        sock = await self._tcp(node, max(0.5, deadline - time.monotonic()))
        left = max(0.5, deadline - time.monotonic())
        try:
            async with asyncio.timeout(left):
                return await asyncssh.connect(
                    node.management,
                    self.ssh.port,
                    sock=sock,
                    config=None,  # Otherwise asyncssh reads ~/.ssh/config regardless of the options.
                    options=self._options(client, left),
                )
        except asyncssh.HostKeyNotVerifiable as error:
            raise self._host_key_error(node, client, error) from error
        except asyncssh.PermissionDenied as error:
            raise self._auth_error(node, error.reason) from error
        except (asyncssh.KeyExchangeFailed, asyncssh.ProtocolNotSupported) as error:
            raise ConnectError(
                node.name,
                f"no common SSH algorithm with port {self.ssh.port} of {node.management}: {error.reason}",
                advice=f"Check that {self.stated.port} is the port of sshd, and that sshd offers the algorithms of "
                "OpenSSH 7.4 or later.",
            ) from error
        except (asyncssh.Error, OSError) as error:  # OSError includes TimeoutError.
            raise self._login_failed(node, error) from error
        finally:
            if not client.connected:
                sock.close()

    def _options(self, client: "_Client", left: float) -> asyncssh.SSHClientConnectionOptions:
        """Return explicit connection options, so that asyncssh uses neither ~/.ssh/config nor its own defaults."""
        credentials = self._identity
        assert credentials is not None  # noqa: S101  (dial loaded it)
        return asyncssh.SSHClientConnectionOptions(
            config=None,
            username=self.ssh.user,
            client_factory=lambda: client,
            known_hosts=([], [], []),
            server_host_key_algs=client.trust.algorithms,
            # asyncssh reads a tuple as (key, certificate), () as the keys in ~/.ssh, and None as "get all keys from
            # `client`".
            client_keys=list(credentials.keys) or (None if credentials.last else ()),
            agent_path=credentials.agent,
            preferred_auth=["publickey"],
            gss_host=None,
            x509_trusted_certs=None,
            login_timeout=left,
            keepalive_interval=self.keepalive,
            keepalive_count_max=3,
            compression_algs=None,
        )

    async def _tcp(self, node: Node, seconds: float) -> socket.socket:
        where = f"port {self.ssh.port} of {node.management}"
        try:
            # open_socket gets one more second, so that this timeout fires first and raises TimeoutError.
            async with asyncio.timeout(seconds):
                return await self.open_socket(node.management, self.ssh.port, seconds + 1)
        except ConnectionRefusedError as error:
            raise _NotYetError(
                ConnectError(
                    node.name,
                    f"{where} is closed (connection refused)",
                    advice="The host is up, but sshd is not listening on that port. The host may still be booting, "
                    "sshd may have failed (run `systemctl status ssh` on the console), or "
                    f"{self.stated.port} in {self.stated.place} may be wrong.",
                )
            ) from error
        except TimeoutError as error:
            raise _NotYetError(
                ConnectError(
                    node.name,
                    f"{where} does not answer",
                    advice="The host is off or still booting, its management cable is unplugged, or a firewall drops "
                    f"the connection. Check with: ping {node.management}",
                )
            ) from error
        except OSError as error:
            raise _NotYetError(
                ConnectError(
                    node.name,
                    f"{node.management} can't be reached: {_describe_error(error)}",
                    advice="No host has that address at the moment, or this machine has no route to it. Check with: "
                    f"ip route get {node.management}",
                )
            ) from error

    def _host_key_error(self, node: Node, client: "_Client", error: asyncssh.Error) -> HostKeyError:
        if client.shown is None:
            return HostKeyError(node.name, f"{node.management} presents a host key of an unknown type: {error.reason}")
        if client.unknown is not None:
            return self.known_hosts.unknown(node, client.unknown)
        return self.known_hosts.changed(node, self.ssh.port, client.shown, client.trust)

    def _auth_error(self, node: Node, reason: str) -> AuthError:
        names = self._identity.names if self._identity else "no key"
        return AuthError(
            node.name,
            f"{node.management} rejects the login of {self.ssh.user} with {names} ({reason})",
            advice="Install your public key on the host: "
            f"ssh-copy-id -p {self.ssh.port} {self.ssh.user}@{node.management}. "
            f"Or correct the key ({self.stated.identity}) or the user ({self.stated.user}) in {self.stated.place}.",
        )

    def _login_failed(self, node: Node, error: Exception) -> Exception:
        """Return the error for a connection that was dropped during login.

        Normally, the returned error makes the caller retry. If sshd reported too many authentication failures, the
        error is final, because each retry would only add more failed logins.
        """
        reason = getattr(error, "reason", "") or _describe_error(error)
        if "Too many authentication failures" in reason:
            return self._auth_error(node, f"{reason}; the agent may hold too many keys: set {self.stated.identity}")
        return _NotYetError(
            LoginStalledError(
                node.name,
                f"{node.management} accepted the connection but did not finish the login ({reason})",
                advice="The host may be booting or out of memory. sshd may also be blocking this machine temporarily, "
                "after failed logins (PerSourcePenalties) or too many concurrent logins (MaxStartups). "
                "Run `journalctl -u ssh` on the host.",
            )
        )


def _describe_error(error: Exception) -> str:
    """Describe a connection error without Python's "[Errno 104]" prefix."""
    if isinstance(error, TimeoutError):
        return "timed out"
    if isinstance(error, socket.gaierror):
        return f"the name cannot be resolved ({error.strerror})"
    if isinstance(error, OSError) and error.errno:
        return os.strerror(error.errno)
    return str(error) or type(error).__name__
