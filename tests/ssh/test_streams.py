"""`receive` and `send` carry more than fits into memory, and report a command that fails on the way."""

import asyncio
import hashlib
import os
from contextlib import aclosing

import pytest

from meshctl.errors import CommandError

BLOCK = os.urandom(1 << 20)


async def blocks(count):
    for _ in range(count):
        yield BLOCK


async def test_bytes_arrive_unchanged_in_both_directions(host, tmp_path):
    file = tmp_path / "file"
    await host.send(["sh", "-c", 'cat >"$1"', "sh", str(file)], blocks(9), reason="test")
    digest = hashlib.sha256()
    async for chunk in host.receive(["cat", str(file)]):
        digest.update(chunk)
    assert digest.digest() == hashlib.sha256(BLOCK * 9).digest()


async def test_a_failure_after_some_output_is_raised(host):
    with pytest.raises(CommandError, match="broken"):
        _ = [one async for one in host.receive(["sh", "-c", "echo some; echo broken >&2; exit 3"])]


async def test_a_command_that_fails_early_ends_the_sending(host):
    with pytest.raises(CommandError, match="no room"):
        await host.send(["sh", "-c", "echo no room >&2; exit 1"], blocks(1_000_000), reason="test")


async def test_the_host_takes_commands_after_streams_were_abandoned(host):
    for _ in range(5):
        async with aclosing(host.receive(["head", "-c", "3000000", "/dev/zero"])) as chunks:
            assert await anext(chunks)
    assert (await asyncio.wait_for(host.run(["true"], reason="test"), 30)).ok
