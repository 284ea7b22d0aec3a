"""Reach a host's sshd through another host and the mesh. The login and the check of the host key stay end to end."""

import asyncio
import socket
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import ClassVar

import asyncssh

from meshctl.host.ssh import SshHost


@dataclass(frozen=True, slots=True)
class Detour:
    """An OpenSocket implementation that connects from a neighbour to the host's loopback address."""

    neighbour: SshHost
    loopback: str
    _running: ClassVar[set[asyncio.Task[None]]] = set()

    async def __call__(self, _address: str, port: int, seconds: float) -> socket.socket:
        """Return a socket to the host's sshd, or raise OSError."""
        async with asyncio.timeout(seconds):
            far_reader, far_writer = await self.neighbour.open_connection(self.loopback, port)
        ours, relayed = socket.socketpair()
        ours.setblocking(False)
        reader, writer = await asyncio.open_connection(sock=relayed)
        for task in map(asyncio.create_task, (_relay(reader, far_writer), _relay(far_reader, writer))):
            self._running.add(task)
            task.add_done_callback(self._running.discard)
        return ours


async def _relay(
    reader: asyncio.StreamReader | asyncssh.SSHReader[bytes], writer: asyncio.StreamWriter | asyncssh.SSHWriter[bytes]
) -> None:
    # After an error, the SSH client on the closed socket reports the lost connection.
    with closing(writer), suppress(OSError, asyncssh.Error):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()
