"""Let a standalone Incus that is in use become the first member, and protect its data from `destroy`."""

import asyncio
from collections.abc import Iterator, Mapping
from pathlib import Path

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError, StandaloneIncusError
from meshctl.host.base import Host, text
from meshctl.services import incus as incusapi
from meshctl.services.incus import Resource
from meshctl.topology import Topology

from . import parse

RECORD = "/var/lib/incus/meshctl-adopted"
"""The list of the instances and volumes that the server had before the adoption, as paths below /var/lib/incus."""

LIST_DATA = ("sh", "-c", Path(__file__).with_name("evidence.sh").read_text())

_REPLACED = frozenset({"ceph", "cephfs", "cephobject", "ovn"})
"""The pool drivers and network types that depend on a Ceph or OVN configuration, which meshctl would replace."""


async def check(cluster: Cluster, host: Host, contents: str) -> None:
    """Raise RefusedError unless the server can be adopted and the operator has agreed."""
    pools, networks = await asyncio.gather(
        incusapi.read(host, incusapi.POOLS, incusapi.pools), incusapi.read(host, incusapi.NETWORKS, incusapi.networks)
    )
    if foreign := [
        f"{one.name} ({one.kind})" for one in (*pools.values(), *networks.values()) if one.kind in _REPLACED
    ]:
        raise RefusedError(
            host.name,
            f"the standalone Incus on this host uses a different Ceph or OVN installation: {', '.join(foreign)}",
            advice="meshctl replaces the host's Ceph and OVN configuration. Move the instances to a local pool and "
            "a bridge, and delete these objects.",
        )
    if conflicts := list(_name_conflicts(cluster.topology, pools, networks)):
        raise RefusedError(
            host.name,
            f"the standalone Incus on this host already uses names from the topology: {', '.join(conflicts)}",
            advice="Set these keys to different names, so that the existing pools and networks stay unchanged.",
        )
    if not cluster.adopt_incus:
        raise StandaloneIncusError(
            host.name,
            f"Incus on this host is in use and is not part of the cluster ({contents})",
            advice="This host can become the first member and keep all of these. To agree, add --adopt-incus to "
            "`plan` or `bootstrap`. See docs/how-to/import-instances.md.",
        )
    cluster.note(f"{host.name}: the standalone Incus becomes the first member and keeps its data ({contents})")


def _name_conflicts(
    topology: Topology, pools: Mapping[str, Resource], networks: Mapping[str, Resource]
) -> Iterator[str]:
    incus = topology.incus
    for key, names, existing in (
        ("local_pool", [incus.local_pool], pools),
        ("remote_pool", [incus.remote_pool], pools),
        ("storage", list(incus.storage), pools),
        ("uplink", [incus.uplink], networks),
        ("network", [incus.network], networks),
        ("networks", list(incus.networks), networks),
    ):
        yield from (f"{name} (incus.{key})" for name in names if name in existing)


async def record_data(host: Host) -> None:
    """Save the list of the server's instances and volumes."""
    await host.put({RECORD: text("".join(f"{path}\n" for path in await _stored_paths(host)))})


async def keep_bridge_addresses(host: Host) -> None:
    """Configure the current MAC address of each bridge that is a gateway for instances.

    Incus derives the default address from its certificate, which changes when it creates the cluster. Running instances
    would lose their gateway until their neighbour caches expire.
    """
    for name, network in (await incusapi.read(host, incusapi.NETWORKS, incusapi.networks)).items():
        gateway = any(network.config.get(key, "none") != "none" for key in ("ipv4.address", "ipv6.address"))
        derived = network.kind == "bridge" and gateway and not network.config.get("bridge.hwaddr")
        if derived and (address := await host.read(f"/sys/class/net/{name}/address")):
            argv = ["incus", "network", "set", name, f"bridge.hwaddr={address.strip()}"]
            await host.run(argv, reason="the gateway of running instances must keep its MAC address")


async def refuse_removal(host: Host) -> None:
    """Raise RefusedError while the host stores data that is older than the cluster.

    Everything in the server's original pools counts, because an instance may have been renamed since the adoption.
    """
    recorded = (await host.read(RECORD) or "").split()
    if not recorded:
        return
    pools = tuple(path.rsplit("/", 2)[0] + "/" for path in recorded if path.startswith("storage-pools/"))
    remaining = [path for path in await _stored_paths(host) if path in recorded or path.startswith(pools)]
    if names := sorted({path.rpartition("/")[2] for path in remaining}):
        raise RefusedError(
            host.name,
            f"this host was a standalone Incus server and still stores its instances or volumes: {', '.join(names)}",
            advice="A cluster member cannot become standalone again with its data. Save what you need with "
            f"`incus export NAME`. To allow the deletion, run `rm {RECORD}` on this host.",
        )


async def _stored_paths(host: Host) -> tuple[str, ...]:
    return parse.remains((await host.query(LIST_DATA)).stdout).instances
