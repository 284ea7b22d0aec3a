"""A rotation of Ceph's keys is refused while it would lock one of the owner's clients out."""

import json

import pytest

from meshctl.errors import RefusedError
from meshctl.operations.key_rotation import clients
from meshctl.services.ceph import ASK
from tests.clusters import cluster_of
from tests.roles import golden


@pytest.fixture(autouse=True)
def _quick_samples(monkeypatch):
    monkeypatch.setattr(clients, "_INTERVAL", 0.001)


def cluster_with(address="10.50.1.1", source="/srv"):
    """Return a cluster with one session of Incus' user, and an instance with one disk."""
    cluster = cluster_of(golden.topology("triangle"))
    session = {"entity_name": "client.incus", "global_id": 7, "socket_addr": {"addr": f"{address}:0"}}
    instance = {"name": "web", "expanded_devices": {"data": {"source": source, "ceph.user_name": "incus"}}}
    for node in cluster.topology.nodes:
        host = cluster.host(node).on("ip -br address", f"lo UNKNOWN {node.loopback}/32")
        host.on(f"{ASK} *", json.dumps([{"status": 0, "output": json.dumps([session]), "error": ""}]))
        host.on("incus query *", json.dumps([instance]))
    return cluster


@pytest.mark.parametrize(
    ("use", "named"), [({"address": "192.0.2.9"}, "192.0.2.9"), ({"source": "ceph:a/b"}, "a disk of the instance web")]
)
async def test_only_a_client_that_meshctl_cannot_move_is_a_reason(use, named):
    await clients.refuse_other_users(cluster_with(), "client.incus")
    with pytest.raises(RefusedError, match=f"would lock out {named}$"):
        await clients.refuse_other_users(cluster_with(**use), "client.incus")
