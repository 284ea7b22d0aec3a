"""The contents and the order of a host's certificate files for OVN."""

from collections.abc import Sequence

from meshctl.host.base import Files, text
from meshctl.pki.ca import Authority
from meshctl.pki.certs import issuer_of
from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Node


def new_certificate(authority: Authority, node: Node, cas: Sequence[str]) -> Files:
    """Issue a certificate, and return its files and the trusted CAs in the order in which they must be replaced.

    The certificate must be written before the key. OVN and Open vSwitch daemons reread the certificate only when they
    notice that the key has changed (stream-ssl.c). A daemon that noticed the new key before the new certificate was
    written would keep the old pair until its next restart.
    """
    leaf = authority.issue_for_ovn(node.name, [node.loopback])
    return {
        **trusted_cas(leaf.certificate, cas),
        CERTIFICATE: text(leaf.certificate),
        KEY: text(leaf.key, mode=0o600, secret=True),
    }


def trusted_cas(certificate: str, cas: Sequence[str]) -> Files:
    """Return a host's CA file. The issuer of `certificate` comes first, because Incus reads only the first CA."""
    issuer = issuer_of(certificate, cas)
    return {CA: text("".join(sorted(cas, key=lambda ca: ca != issuer)))}
