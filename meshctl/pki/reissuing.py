"""Add names to a self-signed certificate in such a way that Incus clients keep trusting it.

An Incus client uses the certificate that it has stored as a CA, and expects that certificate's first DNS name
(`finalizeTLSConfig` in Incus). It therefore accepts a new certificate with the same subject and key that still has that
name. Names are never removed: Go rejects a chain of two certificates with the same subject, key and names
(`alreadyInChain` in crypto/x509), so the list must differ from every earlier list.
"""

from collections.abc import Sequence
from ipaddress import IPv4Address, IPv6Address

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from meshctl.errors import SecretsError
from meshctl.pki.certs import issued_by
from meshctl.pki.issuing import Leaf, SigningKey, pem


def can_add_names(certificate: str) -> bool:
    """Return whether the certificate is self-signed and has the extensions that clients need to use it as a CA."""
    if not issued_by(certificate, certificate):
        return False
    kinds = {type(one.value) for one in x509.load_pem_x509_certificate(certificate.encode()).extensions}
    return {x509.BasicConstraints, x509.SubjectAlternativeName} <= kinds


def with_names(leaf: Leaf, names: Sequence[IPv4Address | IPv6Address | str]) -> Leaf:
    """Sign the certificate again with additional names. Raise SecretsError if its key is neither EC nor RSA."""
    old = x509.load_pem_x509_certificate(leaf.certificate.encode())
    key = serialization.load_pem_private_key(leaf.key.encode(), None)
    if not isinstance(key, SigningKey):
        advice = "Install a certificate with an EC or RSA key, using `incus cluster update-certificate`."
        raise SecretsError("the key of the Incus cluster certificate is neither EC nor RSA", advice=advice)
    added = [x509.DNSName(one) if isinstance(one, str) else x509.IPAddress(one) for one in names]
    builder = (
        x509.CertificateBuilder()
        .subject_name(old.subject)
        .issuer_name(old.subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(old.not_valid_before_utc)
        .not_valid_after(old.not_valid_after_utc)
    )
    for extension in old.extensions:
        value = extension.value
        if isinstance(value, x509.SubjectAlternativeName):
            value = x509.SubjectAlternativeName(dict.fromkeys([*value, *added]))
        builder = builder.add_extension(value, extension.critical)
    return Leaf(pem(builder.sign(key, hashes.SHA384())), leaf.key)
