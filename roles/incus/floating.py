"""Prepare Incus for the floating address. The `floating` role manages the address itself."""

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.pki.certs import inspect
from meshctl.pki.issuing import Leaf
from meshctl.pki.reissuing import can_add_names, with_names
from meshctl.services import incus as incusapi
from meshctl.services.floating import RELAY, SOCKET
from meshctl.services.systemd.removal import stop

CERTIFICATE, KEY = "/var/lib/incus/cluster.crt", "/var/lib/incus/cluster.key"


async def extend_certificate(host: Host, cluster: Cluster) -> None:
    """Add the floating address and its names to the cluster certificate. Incus distributes it without a restart."""
    if not (floating := cluster.topology.floating):
        return
    certificate = await host.read(CERTIFICATE) or ""
    facts = inspect(certificate)
    missing = [name for name in floating.all_names if facts and str(name) not in facts.names]
    if not missing:
        return
    reason = f"the Incus cluster certificate is not valid for {', '.join(map(str, missing))}"
    if not can_add_names(certificate):
        cluster.note(f"{reason}; you supplied it, so only you can replace it (`incus cluster update-certificate`)")
        return
    leaf = with_names(Leaf(certificate, (await host.query(["cat", "--", KEY])).stdout), missing)
    body = {"cluster_certificate": leaf.certificate, "cluster_certificate_key": leaf.key}
    await incusapi.change(host, "PUT", "/1.0/cluster/certificate", body, reason=reason)


async def release_port(host: Host, cluster: Cluster) -> None:
    """Close the socket on the floating address if it would keep Incus from listening on all addresses."""
    if cluster.topology.incus.api == "all" and any(one.floating for one in (cluster.topology, *cluster.earlier)):
        await stop(host, SOCKET, RELAY, reason="Incus will listen on all addresses itself")
