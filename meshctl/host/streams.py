"""Streaming with flow control, for commands whose input or output is too large for memory."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Sequence

from meshctl.errors import CommandError, CommandTimeout, shown
from meshctl.host import batch, quoting
from meshctl.host.base import STREAM_SILENCE
from meshctl.host.channel import Dialogue, lost
from meshctl.host.commands import Commands

_CHUNK = 1 << 20


async def receive(
    commands: Commands, argv: Sequence[str], requests: AsyncIterator[bytes] | None = None
) -> AsyncGenerator[bytes, None]:
    """Yield a command's output in chunks. On failure, raise CommandError, CommandTimeout or ConnectionLost."""
    buffer, ready = bytearray(), asyncio.Event()

    def collect(data: bytes) -> None:
        buffer.extend(data)
        if len(buffer) >= _CHUNK:
            dialogue.pause()
        if requests or len(buffer) >= _CHUNK:
            ready.set()

    dialogue = await _start(commands, argv, (), collect)
    feeding = asyncio.create_task(_feed(dialogue, requests))
    dialogue.closed.add_done_callback(lambda _closed: ready.set())
    try:
        while buffer or not dialogue.closed.done():
            async with asyncio.timeout(STREAM_SILENCE):
                await ready.wait()
            chunk = bytes(buffer)
            buffer.clear()
            if not dialogue.closed.done():
                ready.clear()
                dialogue.resume()
            yield chunk
    except TimeoutError:
        raise CommandTimeout(commands.channels.host, argv, STREAM_SILENCE) from None
    finally:
        feeding.cancel()
        await dialogue.end(0)
    if status := _status(commands, argv, dialogue):
        raise CommandError(commands.channels.host, argv, status, dialogue.stderr)


async def _feed(dialogue: Dialogue, requests: AsyncIterator[bytes] | None) -> None:
    if requests:
        async for request in requests:
            dialogue.write(request)
    dialogue.close_input()


async def send(
    commands: Commands, argv: Sequence[str], chunks: AsyncIterator[bytes], before: Sequence[str]
) -> batch.Answer:
    """Write `chunks` to a command's stdin until all chunks are sent or the command exits.

    Raises CommandTimeout or ConnectionLost.
    """
    output = bytearray()
    dialogue = await _start(commands, argv, before, output.extend)
    try:
        async for chunk in chunks:
            if dialogue.closed.done():
                break
            dialogue.write(chunk)
            await asyncio.wait_for(dialogue.drain(), STREAM_SILENCE)
        await dialogue.end(STREAM_SILENCE)
    except TimeoutError:
        raise CommandTimeout(commands.channels.host, argv, STREAM_SILENCE) from None
    finally:
        await dialogue.end(0)
    return batch.Answer(_status(commands, argv, dialogue), bytes(output), dialogue.stderr.encode())


async def _start(
    commands: Commands, argv: Sequence[str], before: Sequence[str], on_data: Callable[[bytes], None]
) -> Dialogue:
    dialogue = await commands.channels.talk(quoting.ONE_COMMAND, f"`{shown(argv)}`", on_data)
    dialogue.write(commands.one_line(argv, None, before=before))
    return dialogue


def _status(commands: Commands, argv: Sequence[str], dialogue: Dialogue) -> int:
    if dialogue.status is None:
        raise lost(commands.channels.host, f"`{shown(argv)}`")
    return dialogue.status
