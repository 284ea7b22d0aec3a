"""Reads from Incus while its database elects a leader."""

import pytest

from meshctl.errors import CommandError
from meshctl.host.fake import FakeHost
from meshctl.services import incus as incusapi

ELECTING = (
    "Error: Failed to begin transaction: failed to create cowsql connection: no available cowsql leader server found"
)
LATE = 'Error: Failed to load project "default": Failed to begin transaction: context deadline exceeded'


def host_that_says(error, slow):
    host = FakeHost().on("incus query /1.0", status=1, stderr=error)
    host.slow = slow
    return host


@pytest.mark.parametrize(
    ("error", "slow", "attempts"),
    [
        (ELECTING, 1, 1),
        (ELECTING, 5, 5),
        ("Error: RAFT cluster is unavailable", 3, 3),
        (LATE, 4, 4),
        ("Error: Not found", 5, 1),
    ],
)
async def test_only_slow_hosts_are_asked_again_and_only_during_an_election(error, slow, attempts):
    host = host_that_says(error, slow)
    with pytest.raises(CommandError, match=error):
        await incusapi.read(host, "/1.0", dict)
    assert len(host.queried) == attempts


async def test_a_slow_host_answers_when_the_election_is_over():
    host = host_that_says(ELECTING, 5)
    host.on("incus query /1.0", status=1, stderr=ELECTING, then=lambda: host.on("incus query /1.0", '{"a": 1}'))
    assert await incusapi.read(host, "/1.0", dict) == {"a": 1}
