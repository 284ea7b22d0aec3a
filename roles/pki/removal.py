"""Remove the cluster's certificates and their timer from a host."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd.removal import erase, give_back
from meshctl.services.tls import AUTHORITY, CA, CERTIFICATE, HTTPS_FOLDER, KEY
from meshctl.topology import Node

from . import timer
from .ovn_certificates import is_issued_for

_REASON = "the cluster is being destroyed"


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the certificate and private key that removal would delete from the host."""
    del cluster
    return [f"{node.name}'s certificate and private key"] if await _ours(node, host) else []


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove the timer, the CAs, and the host's certificates and keys."""
    del cluster
    await timer.remove(host, _REASON)
    await erase(host, HTTPS_FOLDER, AUTHORITY, reason=_REASON)
    files = (KEY, CA, CERTIFICATE)  # The certificate identifies the files as meshctl's, so it is removed last.
    # The restored files may also be meshctl's, if an older release wrote them without recording that.
    for _ in range(2):
        if await _ours(node, host):
            await give_back(host, files, certain=files, reason=_REASON)


async def _ours(node: Node, host: Host) -> bool:
    """Return whether the host's certificate was issued for this node."""
    return is_issued_for(node, await host.read(CERTIFICATE) or "")


REMOVAL = Removal(holdings=holdings, remove=remove)
