"""Back up the HTTPS CA from a host, and the operator's own CA and known SSH keys from the state directory.

A rebuilt cluster takes the HTTPS CA over, so that its clients keep working. OVN's CA is not included, because nothing
outside the cluster trusts it.
"""

from collections.abc import AsyncIterator

from meshctl.contract.backup import Backup, Piece, piece
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.pki.ca import CA_FILE, KEY_FILE, NEXT_FILE, RESTORED_FILE
from meshctl.services.tls import HTTPS_AUTHORITY


async def operator_files(host: Host, cluster: Cluster) -> AsyncIterator[Piece]:
    """Yield the CA files and the known_hosts file that exist."""
    if authority := await host.read(HTTPS_AUTHORITY):
        yield piece(f"operator/{RESTORED_FILE}", authority.encode())
    for name in (CA_FILE, KEY_FILE, NEXT_FILE, cluster.state.known_hosts.name):
        content = cluster.state.read_secret(name)
        if content is not None:
            yield piece(f"operator/{name}", content)


BACKUP = Backup(shared=operator_files)
