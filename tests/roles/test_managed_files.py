"""All files that roles write have one header, and a host that has them with a former one is left as it is."""

import re
from dataclasses import replace

import pytest

from meshctl.engine.discovery import discover
from meshctl.host.base import File
from meshctl.host.fake import FakeHost
from meshctl.host.managed import HEADER

from .golden import topology

FIRST = re.compile(f"(#!.*\n)?[#!] {re.escape(HEADER)}\n")
ROLES = discover()
BARE = {
    "/etc/hostname",
    "/etc/openvswitch/system-id.conf",
    "/usr/local/lib/meshctl/ceph-failover.json",
    "/usr/local/lib/meshctl/observer.json",
}
"""Files whose format has no comments."""


def former(file: File) -> File:
    return replace(
        file, content=file.content.replace(HEADER.encode(), b"Made by meshctl; the next run undoes changes.")
    )


@pytest.mark.parametrize("name", sorted(ROLES))
async def test_the_header_is_the_same_everywhere_and_another_one_no_change(name: str) -> None:
    for mesh in map(topology, ("triangle", "uplink", "bonded")):
        files = ROLES[name](mesh).render(mesh.nodes[0])
        without = {path for path, file in files.items() if not FIRST.match(file.content.decode())}
        assert without <= BARE, "begin it with HEADER; if its format has no comments, add it to BARE above"
        host = FakeHost(files={path: former(file) for path, file in files.items()})
        assert await host.put(files) == frozenset()
