"""Talk to a program on this machine in the same way as to one on a host."""

import asyncio
from asyncio.subprocess import PIPE
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import closing, suppress
from typing import cast

from meshctl.errors import CommandError

NAME = "this machine"
_CHUNK = 1 << 20


async def converse(argv: Sequence[str], requests: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
    """Work like `Host.converse`. The program must exit at the end of its input."""
    process = await asyncio.create_subprocess_exec(*argv, stdin=PIPE, stdout=PIPE, stderr=PIPE, process_group=0)
    feeding = asyncio.create_task(_feed(cast("asyncio.StreamWriter", process.stdin), requests))
    errors = asyncio.create_task(cast("asyncio.StreamReader", process.stderr).read())
    try:
        while chunk := await cast("asyncio.StreamReader", process.stdout).read(_CHUNK):
            yield chunk
        if status := await process.wait():
            raise CommandError(NAME, argv, status, (await errors).decode(errors="replace"))
    finally:
        feeding.cancel()
        errors.cancel()


async def _feed(stdin: asyncio.StreamWriter, requests: AsyncIterator[bytes]) -> None:
    with closing(stdin), suppress(ConnectionError):  # The exit status tells why the program has stopped reading.
        async for request in requests:
            stdin.write(request)
            await stdin.drain()
