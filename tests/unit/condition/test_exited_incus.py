"""An Incus that exits at every start keeps its socket open. The health checks must name it, and not wait for it."""

import asyncio

import pytest

from meshctl.contract.condition import Part, State
from meshctl.host.fake import FakeHost
from meshctl.roles.incus import status
from meshctl.roles.pki.reading import certificates
from meshctl.services.systemd.units import has_exited
from tests.clusters import cluster_of
from tests.roles import golden

MESH = golden.topology("triangle")
AFTER_EXIT = "MainPID=0 Result=exit-code NRestarts=1 ActiveState=activating SubState=start-post"


class HostWithOpenSocket(FakeHost):
    """A host on which no request to Incus ever ends."""

    async def query(self, argv, **options):
        if argv[0] in {"incus", "curl"}:
            await asyncio.Event().wait()
        return await super().query(argv, **options)


def host_with_unit(name, properties):
    return HostWithOpenSocket(name).on("*").on("systemctl show *incus.service", properties.replace(" ", "\n"))


@pytest.mark.parametrize(
    ("properties", "expected"),
    [
        (AFTER_EXIT, True),
        ("MainPID=0 Result=exit-code NRestarts=0 ActiveState=activating SubState=start-post", True),
        ("MainPID=0 Result=exit-code NRestarts=0 ActiveState=activating SubState=auto-restart", True),
        ("MainPID=0 Result=success NRestarts=6 ActiveState=activating SubState=start-pre", True),
        ("MainPID=0 Result=success NRestarts=0 ActiveState=activating SubState=start-pre", False),
        ("MainPID=812 Result=success NRestarts=1 ActiveState=activating SubState=start-post", False),
        ("MainPID=812 Result=success NRestarts=1 ActiveState=active SubState=running", False),
        ("MainPID=0 Result=success NRestarts=1 ActiveState=inactive SubState=dead", False),
    ],
)
async def test_only_a_unit_between_two_processes_has_exited(properties, expected):
    assert await has_exited(host_with_unit("node1", properties), "incus.service") is expected


async def test_the_daemon_is_broken_and_not_late():
    cluster = cluster_of(MESH, [host_with_unit(node.name, AFTER_EXIT) for node in MESH.nodes])
    found = await asyncio.wait_for(status.condition(cluster), 60)
    assert found.state is State.BROKEN
    assert set(found.nodes.values()) == {Part(State.BROKEN, "Incus has exited")}


async def test_the_certificates_are_read_without_it():
    host = host_with_unit("node1", AFTER_EXIT)
    await asyncio.wait_for(certificates(host), 60)
    assert "cat -- /var/lib/incus/server.crt" in host.queried
