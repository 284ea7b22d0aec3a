"""Manage a host's copy of the cluster's CA. The copy never contains the unencrypted key."""

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import File, Host
from meshctl.pki.ca import CA_FILE, KEY_FILE, Authority
from meshctl.services.systemd.removal import erase

from .files import STATE

PATH = f"{STATE}/{CA_FILE}"


async def wanted_ca_file(host: Host, cluster: Cluster, key: str) -> bytes | None:
    """Return the CA file that the host needs, None to keep its current file, or b"" to remove the file.

    If the topology has a `renewal` section, the CA is encrypted so that the host's SSH key can also decrypt it. If the
    topology has `backup` but no `renewal`, the host gets the operator's encrypted file unchanged.

    Raises RefusedError if `renewal` would copy the key of an operator-supplied CA to the host. Raises SecretsError if
    the CA key cannot be decrypted.
    """
    topology, ca = cluster.topology, Authority.load(cluster.state)
    current = await host.read(PATH) or ""
    if not topology.renewal:
        if topology.backup_timers and ca and ca.sealed and cluster.state.read_secret(KEY_FILE) is None:
            return cluster.state.read_secret(CA_FILE)
        return None if topology.backup_timers and key not in current else b""
    if ca is None or ca.is_shared(current, key):
        return None
    if not ca.made_here:
        advice = "Remove `renewal` from the topology, and run `meshctl certs renew` once a year."
        raise RefusedError(host.name, "`renewal` would copy the private key of your own CA to this host", advice=advice)
    return ca.shared_with(key)


async def write_ca_file(host: Host, content: bytes | None) -> None:
    """Write the host's CA file. Remove the file if `content` is empty, and keep it if `content` is None."""
    if content:
        await host.put({PATH: File(content, mode=0o600, secret=True)})
    elif content is not None:
        await erase(host, PATH, reason="no timer needs the CA any more")
