"""Give a bucket pool the CA of its S3 endpoint in the form that the running Incus accepts.

Incus 6.0 takes the path of a file. Incus 7.0.2 rejects that key, and takes the certificate itself. An upgrade converts
the key of an existing pool.
"""

from dataclasses import replace
from typing import Any

from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services import tls
from meshctl.services.ceph.gateway_scheme import gateway_in_effect
from meshctl.services.incus.creation import Wanted, correct
from meshctl.services.parsing import parser
from meshctl.topology import Topology

from .wanted import CA_FILE, ENDPOINT, additional_pools

CA_TEXT = f"{ENDPOINT}_cert"
_EXTENSION = "storage_cephobject_endpoint_cert"


async def pools_in_effect(host: Host, topology: Topology) -> list[Wanted]:
    """Return the additional storage pools of the topology, with the scheme and the CA file that the gateways have."""
    pools, gateway = additional_pools(topology), topology.ceph.gateway
    if gateway is None or not any(ENDPOINT in pool.config for pool in pools):
        return pools
    ceph = topology.ceph.model_copy(update={"gateway": await gateway_in_effect(host, gateway)})
    trusted = (await tls.https_paths(host)).trusted
    return [
        replace(pool, config={**pool.config, CA_FILE: trusted})
        if pool.config.get(CA_FILE) == tls.HTTPS_TRUSTED
        else pool
        for pool in additional_pools(replace(topology, ceph=ceph))
    ]


async def accepted_pools(host: Host, topology: Topology) -> list[Wanted]:
    """Return the additional storage pools of the topology, with the keys that the Incus on `host` accepts."""
    pools = await pools_in_effect(host, topology)
    if not any(CA_FILE in pool.config for pool in pools) or not await incusapi.read(host, "/1.0", _takes_text):
        return pools
    return [await _with_text(host, pool) for pool in pools]


def pools_with_cluster_ca(topology: Topology) -> list[Wanted]:
    """Return the bucket pools that trust the same CAs as the hosts."""
    pools = additional_pools(topology)
    return [pool for pool in pools if pool.config.get(CA_FILE) == tls.HTTPS_TRUSTED and CA_TEXT not in pool.config]


async def update_copies(host: Host, topology: Topology) -> None:
    """Copy the CAs that the hosts now trust to each existing pool that holds a copy, and change no other setting."""
    existing = await incusapi.read(host, incusapi.POOLS, incusapi.pools)
    for pool in pools_with_cluster_ca(topology):
        current = existing.get(pool.name)
        if current and CA_TEXT in current.config:
            trusted = (await tls.https_paths(host)).trusted
            await correct(host, await _with_text(host, replace(pool, config={CA_FILE: trusted})), current)


@parser
def _takes_text(server: Any) -> bool:
    return _EXTENSION in server["api_extensions"]


async def _with_text(host: Host, pool: Wanted) -> Wanted:
    """Replace the path of the CA file with its content, unless the topology gives the certificate itself."""
    config = dict(pool.config)
    path = config.pop(CA_FILE, "")
    if path and CA_TEXT not in config:
        text = await host.read(path)
        if text is None:
            advice = f"Copy the file to {host.name}, or correct `{CA_FILE}` in `incus.storage.{pool.name}.config`."
            raise HostError(host.name, f"the CA file {path} of the storage pool {pool.name} is missing", advice=advice)
        config[CA_TEXT] = text
    return replace(pool, config=config)
