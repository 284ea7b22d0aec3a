"""A host whose management address is dead is reached through a neighbour, and a majority suffices for instances."""

from dataclasses import replace
from ipaddress import ip_address

import asyncssh
import pytest

from meshctl.cli.options import Options
from meshctl.errors import HostKeyError
from meshctl.host.connect import HostsUnreachableError
from meshctl.operations.connection import connect_all_hosts, connect_with_detours, probe_hosts

ALIVE, DEAD = "127.0.0.1", "127.0.0.2"


@pytest.fixture
def cut_off(topology, server):
    """Return a function that builds a topology in which the management addresses of the first hosts are dead."""

    def build(loopback, count=1, key=server.host_key):
        nodes = [replace(node, host_key=server.host_key.export_public_key().decode()) for node in topology.nodes]
        dead = {"management": DEAD, "loopback": ip_address(loopback), "host_key": key.export_public_key().decode()}
        return replace(topology, nodes=(*(replace(node, **dead) for node in nodes[:count]), *nodes[count:]))

    return build


async def test_commands_run_through_the_neighbour(cut_off, state):
    async with probe_hosts(cut_off(ALIVE), Options(), state, knock=20, login=20) as (hosts, errors):
        assert ([host.via for host in hosts.values()], errors) == (["node2", "", ""], ())
        assert (await hosts["node1"].query(["cat"], stdin=b"x" * 300_000)).stdout == "x" * 300_000


async def test_the_host_key_is_checked(cut_off, state):
    topology = cut_off(ALIVE, key=asyncssh.generate_private_key("ssh-ed25519"))
    async with probe_hosts(topology, Options(), state, knock=20, login=20) as (hosts, (error,)):
        assert (list(hosts), isinstance(error, HostKeyError)) == (["node2", "node3"], True)


async def test_a_command_that_may_change_the_network_takes_no_detour(cut_off, state, server):
    with pytest.raises(HostsUnreachableError) as caught:
        async with connect_all_hosts(cut_off(ALIVE), Options(), state, accept_new=False):
            pass
    assert "--only incus_instances" in caught.value.advice
    assert not server.forwarded


async def test_a_majority_is_enough_and_a_minority_is_not(cut_off, state):
    async with connect_with_detours(cut_off(DEAD), Options(), state, majority=True) as hosts:
        assert list(hosts) == ["node2", "node3"]
    with pytest.raises(HostsUnreachableError, match="2 of 3"):
        async with connect_with_detours(cut_off(DEAD, 2), Options(), state, majority=True):
            pass
