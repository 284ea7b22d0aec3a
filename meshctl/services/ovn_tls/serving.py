"""Wait until OVN's servers have read their certificate files."""

from collections.abc import Callable

from meshctl.host.base import Files, Host
from meshctl.pki.certs import common_name, serial
from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Node, Topology, bracketed

_SECONDS = 30.0
"""Seconds to wait for a server, which checks its files whenever it handles an event, such as a new connection."""


def _handshake_script(pipeline: str) -> str:
    """Return a script that prints one line per port, with the TLS handshake output filtered through `pipeline`."""
    return (
        'address=$1 ca=$2 certificate=$3 key=$4; shift 4; for port; do echo "$port '
        "$(timeout $((3 * ${MESHCTL_SLOW:-1})) openssl s_client "
        '-connect "$address:$port" -CAfile "$ca" -cert "$certificate" -key "$key" </dev/null 2>/dev/null | '
        f'{pipeline})"; done'
    )


SERIALS = _handshake_script("openssl x509 -noout -serial 2>/dev/null")
"""The script that prints the serial number of each port's certificate, which is empty if the port does not answer."""

ACCEPTED_CAS = _handshake_script(
    "sed -n '/^Acceptable client certificate CA names/,/^Requested/s/.*CN *= *//p' | tr '\\n' '|'"
)
"""The script that prints the names of the CAs that a server accepts for client certificates, each followed by "|"."""


async def install(node: Node, host: Host, topology: Topology, files: Files) -> None:
    """Write a certificate, its key and the trusted CAs, and wait until OVN's servers serve the certificate.

    OVN's daemons reload the certificate and key once both have changed (stream-ssl.c), and keep their connections.
    Raises WaitError if the servers do not serve the new certificate in time.
    """
    await host.put(files)

    async def pending() -> str:
        return await ports_with_other_certificate(node, host, topology, files[CERTIFICATE].content.decode())

    await host.until("OVN's servers to serve the new certificate", pending, timeout=_SECONDS)


async def await_trust(node: Node, host: Host, topology: Topology, ca: str) -> None:
    """Wait until OVN's servers on the host accept clients from this CA. Raises WaitError if they do not."""
    name = common_name(ca)

    async def pending() -> str:
        return await _pending_ports(node, host, topology, ACCEPTED_CAS, lambda names: name in names.split("|"))

    await host.until("OVN's servers to accept the new CA", pending, timeout=_SECONDS)


async def ports_with_other_certificate(node: Node, host: Host, topology: Topology, certificate: str) -> str:
    """Describe the host's OVN ports that do not serve this certificate, or return "" if all do."""
    return await _pending_ports(node, host, topology, SERIALS, f"serial={serial(certificate)}".__eq__)


async def _pending_ports(node: Node, host: Host, topology: Topology, script: str, done: Callable[[str], bool]) -> str:
    """Describe the OVN ports that have not picked up a certificate change, or return "" if there are none.

    `script` connects to each port. `done` receives the output for one port and returns whether that port is up to date.
    The connections also cause the servers to check their certificate files for changes.
    """
    if not node.voter:  # The host runs no database.
        return ""
    ovn = topology.ovn
    ports = (ovn.northbound_port, ovn.southbound_port, ovn.northbound_raft_port, ovn.southbound_raft_port)
    argv = ["sh", "-c", script, "sh", bracketed(node.loopback), CA, CERTIFICATE, KEY, *map(str, ports)]
    answers = (line.partition(" ") for line in (await host.query(argv)).stdout.splitlines())
    late = [port for port, _, answer in answers if not done(answer.strip())]
    return f"not yet updated on port {', '.join(late)}" if late else ""
