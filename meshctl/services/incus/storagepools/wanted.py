"""Derive the desired Incus storage pools from the topology."""

from meshctl.services.ceph.gateway_hosts import runs_gateway, shared_name
from meshctl.services.incus import MARK
from meshctl.services.incus.creation import Wanted
from meshctl.services.tls import HTTPS_TRUSTED
from meshctl.topology import Topology
from meshctl.topology.storage import GatewaySection

from . import locks

ENDPOINT = "cephobject.radosgw.endpoint"
CA_FILE = f"{ENDPOINT}_cert_file"

CLIENT = "incus"
"""The cephx user of Incus. The role ceph_config must write its keyring on every host before a pool is created."""


def remote(topology: Topology) -> Wanted:
    """Return the default storage pool on Ceph, which every cluster has."""
    return Wanted(
        "storage-pools",
        topology.incus.remote_pool,
        "ceph",
        {"ceph.cluster_name": "ceph", "ceph.user.name": CLIENT, locks.KEY: locks.NEW},
        {node.name: {"source": topology.ceph.pool} for node in topology.nodes},
    )


def additional_pools(topology: Topology) -> list[Wanted]:
    """Return the additional storage pools that `incus.storage` configures in the topology."""
    return [_additional_pool(topology, name) for name in topology.incus.storage]


def place(pool: Wanted) -> str:
    """Return the Ceph pool or CephFS that backs a storage pool, or "" for a pool on local storage."""
    return next(iter(pool.per_member.values()))["source"] if pool.kind in {"ceph", "cephfs"} else ""


def _additional_pool(topology: Topology, name: str) -> Wanted:
    section = topology.incus.storage[name]
    own = section.own_config
    config = {key: value for key, value in section.config.items() if key not in own}
    if section.kind == "ceph" and locks.KEY in config:
        config[locks.KEY] = locks.features(config)
    if section.kind == "cephobject":
        config = _gateway_settings(topology) | config
    places = {node.name: section.place(node.name) for node in topology.nodes}
    members = {node: own | ({"source": at} if at else {}) for node, at in places.items()}
    return Wanted("storage-pools", name, section.kind, config, members, {MARK: "true", **on_ceph(section.kind)})


def _gateway_settings(topology: Topology) -> dict[str, str]:
    """Return the settings for the S3 endpoint that Incus uses and reports to its clients.

    The endpoint uses the name that all gateways share, or else the floating address. Otherwise it uses the address of
    the first gateway.
    """
    gateway = topology.ceph.gateway or GatewaySection()
    first = next((node for node in topology.nodes if runs_gateway(topology, node)), topology.nodes[0])
    name = shared_name(topology) or first.management
    return {ENDPOINT: gateway.endpoint(name)} | ({} if gateway.tls is False else {CA_FILE: HTTPS_TRUSTED})


def on_ceph(kind: str) -> dict[str, str]:
    """Return the initial settings of a storage pool with the driver `ceph` or `cephfs`."""
    if kind == "ceph":
        return {"ceph.cluster_name": "ceph", "ceph.user.name": CLIENT, locks.KEY: locks.NEW}
    return {"cephfs.cluster_name": "ceph", "cephfs.user.name": CLIENT} if kind == "cephfs" else {}
