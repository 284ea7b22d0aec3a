"""A fake Incus cluster that is already running, and the steps of the roles that configure it through the first host."""

import pytest

from tests.clusters import cluster_of
from tests.fakes import incus as incusworld
from tests.roles import golden

NODES = ("node1", "node2", "node3")


@pytest.fixture
def triangle():
    return golden.topology("triangle")


@pytest.fixture
def incus(triangle):
    return incusworld.world(triangle).found(*NODES)


def resource(name, locations=NODES, **fields):
    """Return a storage pool or a managed network as the API lists it."""
    usual = {"status": "Created", "managed": True, "config": {}, "used_by": []}
    return {"name": name, "locations": list(locations), **usual, **fields}


async def apply_role(role, topology, hosts, notes=None):
    """Apply a role, and return the commands that it has run, each after the name of its host."""
    before = {name: len(host.ran) for name, host in hosts.items()}
    cluster = incusworld.cluster(topology, hosts, [] if notes is None else notes)
    await role(topology).apply(topology.nodes[0], cluster.leader, cluster)
    return [f"{name}: {line}" for name, host in hosts.items() for line in host.ran[before[name] :]]


async def verify_role(role, topology, hosts):
    return [problem.what for problem in await role(topology).verify(incusworld.cluster(topology, hosts, []))]


async def converge_role(kind, mesh, host):
    """Return the changes and notes of a run, after checking that the gate passes and a second run changes nothing."""
    host.ran.clear()
    notes = []
    cluster = cluster_of(mesh, {node.name: host for node in mesh.nodes}, note=notes.append)
    role = kind(mesh)
    await role.apply(mesh.nodes[0], host, cluster)
    changed = list(host.ran)
    assert await role.verify(cluster) == []
    await role.apply(mesh.nodes[0], host, cluster)
    assert host.ran == changed
    return changed + notes[: len(notes) // 2]
