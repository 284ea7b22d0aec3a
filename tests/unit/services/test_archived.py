"""Streams in a chain of archives reach their loaders in order, from the newest full one on."""

import json

import pytest

from meshctl.backup.archives import streams as archived
from meshctl.contract.backup import Saved
from meshctl.errors import UsageError


def archive(**streams):
    """Each stream is its base, then its parts."""

    async def parts():
        for directory, (_, *contents) in streams.items():
            for number, content in enumerate(contents):
                yield f"{directory}/{number:06}.part.gz", content
                yield "volumes/remote/1/000000.diff.gz", b"in between"

    return Saved({f"{name}/stream.json": json.dumps({"base": one[0]}).encode() for name, one in streams.items()}, parts)


async def test_a_loader_that_stops_early_takes_nothing_from_the_next():
    loaded = []

    async def whole(stream):
        loaded.append(b"".join([one async for one in stream.chunks]))

    async def failing(stream):
        loaded.append(await anext(stream.chunks))

    chain = [archive(a=("", b"old"), c=("", b"1", b"2")), archive(a=("", b"x", b"y"), b=("", b"-"), c=("then", b"3"))]
    await archived.replay(chain, {"a": failing, "c": whole})
    assert loaded == [b"12", b"x", b"3"]


def test_a_stream_whose_base_is_lacking_is_refused():
    with pytest.raises(UsageError, match="has no data for a"):
        archived.first([archive(), archive(a=("then", b"1"))], "a")
