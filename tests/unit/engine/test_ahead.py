"""Questions that `plan` asks before its roles do."""

import asyncio

import pytest

from meshctl.engine.ahead import asking_ahead
from meshctl.errors import CommandError
from meshctl.host.fake import FakeHost
from meshctl.host.views import remembering
from meshctl.services.ceph import STATUS, survey
from meshctl.services.disks import read_disks
from tests.roles import golden

TRIANGLE = golden.topology("triangle")


async def test_what_was_asked_ahead_is_not_asked_again_and_fails_for_who_wants_to_know() -> None:
    hosts = {node.name: FakeHost(node.name).on("*", status=1) for node in TRIANGLE.nodes}
    async with remembering(hosts) as once:
        with asking_ahead(TRIANGLE, once):
            await asyncio.sleep(0.01)
        assert [len(host.queried) for host in hosts.values()] == [3, 2, 2]
        for asking in (survey(once["node1"], STATUS), read_disks(once["node2"], ["/dev/sdb"])):
            with pytest.raises(CommandError):
                await asking
    assert [len(host.queried) for host in hosts.values()] == [3, 2, 2]
