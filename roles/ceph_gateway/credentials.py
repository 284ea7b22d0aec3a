"""Read the endpoint, keys and CA certificate that an S3 client needs."""

import asyncio
import json
from dataclasses import dataclass, field

from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError, ParseError, UsageError
from meshctl.host.base import Host
from meshctl.pki.certs import inspect
from meshctl.services.ceph.gateway_hosts import runs_gateway, shared_name
from meshctl.services.ceph.gateway_scheme import gateway_in_effect
from meshctl.services.tls import https_paths

from .users import has_object_storage


@dataclass(frozen=True, slots=True)
class Credentials:
    """The configuration of an S3 client. `ca` is empty if the gateway does not use TLS."""

    endpoint: str
    access_key: str
    secret_key: str = field(repr=False)
    ca: str = ""


async def credentials(cluster: Cluster, user: str) -> Credentials:
    """Read a user's S3 credentials from a gateway host. Raise UsageError if the user is not in the topology."""
    topology, gateway = cluster.topology, cluster.topology.ceph.gateway
    bootstrap = f"`meshctl bootstrap {topology.source}`"
    if gateway is None or user not in gateway.users:
        known = ", ".join(gateway.users if gateway else ()) or "none"
        raise UsageError(
            f"there is no S3 user {user}; configured users: {known}",
            advice=f"Add the user to `ceph.gateway.users`, then run {bootstrap}.",
        )
    node = next((one for one in topology.nodes if runs_gateway(topology, one) and one.name in cluster.hosts), None)
    if node is None or not await has_object_storage(host := cluster.host(node)):
        raise UsageError(
            "no host with an S3 gateway answers", advice=f"Power on a host that has a gateway, or run {bootstrap}."
        )
    name = shared_name(topology) or node.management
    gateway = await gateway_in_effect(host, gateway)
    paths = await https_paths(host)
    keys, ca, certificate = await asyncio.gather(
        _keys(host, user), host.read(paths.trusted), host.read(paths.certificate)
    )
    if gateway.tls and not ((facts := inspect(certificate or "")) and name in facts.names):
        advice = f"Run {bootstrap}. If the error stays, run `meshctl certs renew {topology.source}`."
        raise HostError(node.name, f"the host's certificate is not valid for {name}", advice=advice)
    return Credentials(gateway.endpoint(name), *keys, ca=ca or "" if gateway.tls else "")


async def _keys(host: Host, user: str) -> tuple[str, str]:
    argv = ["radosgw-admin", "user", "info", f"--uid={user}"]
    result = await host.query(argv)
    try:
        key = json.loads(result.stdout)["keys"][0]
        return str(key["access_key"]), str(key["secret_key"])
    except (ValueError, LookupError, TypeError):
        raise ParseError(host.name, argv, "a user with an S3 key", "(not shown: it may hold secrets)") from None
