"""Give the scheduled backups the operator's own CA, if its key is encrypted. The hosts cannot decrypt it."""

from meshctl.contract.cluster import Cluster
from meshctl.host.base import File, Host
from meshctl.pki.ca import CA_FILE, KEY_FILE, operators_ca
from meshctl.services.systemd.removal import erase

from .files import STATE

PATH = f"{STATE}/{CA_FILE}"


async def wanted_ca_file(host: Host, cluster: Cluster, key: str) -> bytes | None:
    """Return the CA file that the host needs, None to keep its current file, or b"" to remove the file.

    `key` is the host's public SSH key. meshctl 0.5.0 and earlier encrypted their CA to it for `renewal`. Browsers may
    still trust that CA for every site, so such a copy is removed.
    """
    if not cluster.topology.backup_timers:
        return b""
    ca = operators_ca(cluster.state)
    if ca and ca.sealed and cluster.state.read_secret(KEY_FILE) is None:
        return cluster.state.read_secret(CA_FILE)
    return b"" if key in (await host.read(PATH) or "") else None


async def write_ca_file(host: Host, content: bytes | None) -> None:
    """Write the host's CA file. Remove the file if `content` is empty, and keep it if `content` is None."""
    if content:
        await host.put({PATH: File(content, mode=0o600, secret=True)})
    elif content is not None:
        await erase(host, PATH, reason="no timer needs the CA any more")
