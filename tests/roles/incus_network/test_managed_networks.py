"""The networks that Incus manages, without its list of all NICs."""

import json

import pytest

from meshctl.errors import CommandError
from meshctl.host.fake import FakeHost
from meshctl.roles.incus_network import role
from tests.roles.incus.running_cluster import resource

USED_BY = ["/1.0/networks/lan", "/1.0/network-acls/web", "/1.0/networks/gone", "/1.0/profiles/default"]
LAN = resource("lan", [], type="bridge")


def incus(error: str) -> FakeHost:
    host = FakeHost("node1").on(f"incus query {role.PROJECT}", json.dumps({"used_by": USED_BY}))
    return host.on("incus query /1.0/networks/lan", json.dumps(LAN)).on("*/gone", status=1, stderr=error)


async def test_one_that_is_deleted_meanwhile_is_not_there() -> None:
    assert list(await role.managed_networks(incus("Error: Network not found"))) == ["lan"]


async def test_one_that_can_t_be_read_is_not_taken_for_missing() -> None:
    with pytest.raises(CommandError, match="no available cowsql leader"):
        await role.managed_networks(incus("Error: no available cowsql leader server found"))
