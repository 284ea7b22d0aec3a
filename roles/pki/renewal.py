"""Renew the host certificates one host at a time, without an outage."""

import asyncio
from collections.abc import Callable
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Rollout
from meshctl.errors import CommandTimeout, SecretsError
from meshctl.host.base import Host, text
from meshctl.pki.ca import CA_FILE, Authority, authorities
from meshctl.pki.certs import bundle, serial
from meshctl.pki.issuing import Leaf
from meshctl.services import page_server
from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Node, Topology, bracketed

from . import names
from .role import Pki, leaf_files

SERVED = 30.0
"""Seconds to wait for OVN to serve a new certificate.

ovsdb-server checks for changed certificate files whenever it handles an event, such as a new connection.
"""

INCUS = ("/var/lib/incus/cluster.crt", "/var/lib/incus/server.crt")
"""The certificates that Incus issues itself, which are valid for ten years."""


def handshake_script(pipeline: str) -> str:
    """Return a script that prints one line per port, with the TLS handshake output filtered through `pipeline`."""
    return (
        'address=$1 ca=$2 certificate=$3 key=$4; shift 4; for port; do echo "$port '
        "$(timeout $((3 * ${MESHCTL_SLOW:-1})) openssl s_client "
        '-connect "$address:$port" -CAfile "$ca" -cert "$certificate" -key "$key" </dev/null 2>/dev/null | '
        f'{pipeline})"; done'
    )


# This script prints the serial number of each port's certificate, which is empty if the port does not answer.
_SERIALS = handshake_script("openssl x509 -noout -serial 2>/dev/null")


class Renewal(Pki):
    """The role behind `certs renew`, which gives each host a new certificate and key."""

    rollout: ClassVar[Rollout] = Rollout.ONE_BY_ONE

    async def prepare(self, cluster: Cluster) -> None:
        """Raise SecretsError if the CA's key is unavailable or a CA rotation is in progress."""
        await super().prepare(cluster)
        own = authorities(cluster.state)
        if self._adopted or not own:
            raise missing_key_error(cluster)
        if len(own) > 1:
            raise SecretsError(
                "a renewal of the CA is unfinished, so hosts may have certificates from the old or the new CA",
                advice="`meshctl certs renew --ca` continues the renewal and also gives every host a new certificate.",
            )
        own[0].unlock()

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Issue and install a new certificate, and wait until OVN's servers use it. They are not restarted."""
        authority = Authority.load(cluster.state)
        if authority is None:
            raise SecretsError(
                "the CA's key was removed from the state directory during the renewal",
                advice="Restore the state directory from a backup, then run the same command again to continue.",
            )
        await install(node, host, self.topology, names.issue(authority, self.topology, node), authority.certificate)


def missing_key_error(cluster: Cluster) -> SecretsError:
    """Return the error for a state directory that lacks the CA's key."""
    return SecretsError(
        "the CA's key is not in the state directory, so no certificates can be issued",
        advice=f"Copy {CA_FILE} from the state directory of the operator who bootstrapped the cluster to "
        f"{cluster.state.path}.",
    )


async def install(node: Node, host: Host, topology: Topology, leaf: Leaf, cas: str) -> None:
    """Install a certificate, its key and the trusted CAs, and wait until OVN's servers serve the certificate.

    OVN's daemons reload the certificate and key once both have changed (stream-ssl.c), and keep their connections.
    Raises WaitError if the servers do not serve the new certificate in time.
    """
    await host.put({CA: text(cas), **leaf_files(leaf)})
    await page_server.load_new_certificate(topology, host)

    async def pending() -> str:
        return await ports_with_old_certificate(node, host, topology, leaf.certificate)

    await host.until("OVN's servers to serve the new certificate", pending, timeout=SERVED)


async def ports_with_old_certificate(node: Node, host: Host, topology: Topology, certificate: str) -> str:
    """Describe the host's OVN ports that do not serve this certificate, or return "" if all do."""
    return await pending_ports(node, host, topology, _SERIALS, f"serial={serial(certificate)}".__eq__)


async def pending_ports(node: Node, host: Host, topology: Topology, script: str, done: Callable[[str], bool]) -> str:
    """Describe the OVN ports that have not picked up a certificate change, or return "" if there are none.

    `script` connects to each port. `done` receives the output for one port and returns whether that port is up to date.
    The connections also cause the servers to check their certificate files for changes.
    """
    ovn = topology.ovn
    ports = (ovn.northbound_port, ovn.southbound_port, ovn.northbound_raft_port, ovn.southbound_raft_port)
    argv = ["sh", "-c", script, "sh", bracketed(node.loopback), CA, CERTIFICATE, KEY, *map(str, ports)]
    answers = (line.partition(" ") for line in (await host.query(argv)).stdout.splitlines())
    late = [port for port, _, answer in answers if not done(answer.strip())]
    return f"not yet updated on port {', '.join(late)}" if late else ""


async def certificates(host: Host) -> dict[str, str]:
    """Return all certificates on a host, keyed by path or by the `incus config get` command that shows them."""
    paths = (CA, CERTIFICATE, *INCUS)
    setting = ["incus", "config", "get", "network.ovn.client_cert"]
    found, client = await asyncio.gather(
        asyncio.gather(*(host.read(path) for path in paths)), _read_setting(host, setting)
    )
    named = {**dict(zip(paths, found, strict=True)), " ".join(setting): client}
    return {label: pem for path, content in named.items() for label, pem in _labelled_certificates(path, content or "")}


async def _read_setting(host: Host, argv: list[str]) -> str | None:
    """Return an Incus setting, or None if Incus fails or hangs, as it does when its own certificate has expired."""
    try:
        result = await host.query(argv, ok=None)
    except CommandTimeout:
        return None
    return result.stdout if result.ok else None


def _labelled_certificates(path: str, content: str) -> list[tuple[str, str]]:
    """Return a label and the PEM text for each certificate in a file.

    During a CA rotation, the CA file contains two certificates.
    """
    found = bundle(content)
    return [(path if len(found) == 1 else f"{path} ({i})", pem) for i, pem in enumerate(found, 1)]
