"""Functions that inspect X.509 certificates. All times are in UTC."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from ipaddress import ip_network

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import serialization
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

NEVER = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)
"""The end of a certificate that does not expire (RFC 5280, 4.1.2.5)."""

_CERTIFICATE = re.compile("-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----\n?", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Facts:
    """The relevant fields of a certificate. `public_key` is PEM, as printed by `openssl pkey -pubout`."""

    names: frozenset[str]
    not_before: datetime
    not_after: datetime
    public_key: str
    usages: frozenset[str]
    subject: str = ""
    issuer: str = ""


def inspect(certificate: str) -> Facts | None:
    """Return the fields of a PEM certificate, or None if the text is not a certificate."""
    try:
        parsed = x509.load_pem_x509_certificate(certificate.encode())
        public_key = parsed.public_key().public_bytes(
            serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        )
        return Facts(
            _names(parsed),
            parsed.not_valid_before_utc,
            parsed.not_valid_after_utc,
            public_key.decode(),
            _usages(parsed),
            parsed.subject.rfc4514_string(),
            parsed.issuer.rfc4514_string(),
        )
    except ValueError:
        return None


def issued_by(certificate: str, ca: str) -> bool:
    """Return whether the CA signed the certificate. The result is False if either text is not a certificate."""
    try:
        parsed, issuer = (x509.load_pem_x509_certificate(text.encode()) for text in (certificate, ca))
        parsed.verify_directly_issued_by(issuer)
    except (ValueError, TypeError, InvalidSignature):
        return False
    return True


def issuer_of(certificate: str, cas: Sequence[str]) -> str | None:
    """Return the CA in `cas` that signed the certificate, or None."""
    return next((ca for ca in cas if issued_by(certificate, ca)), None)


def contains_ca(cas: Sequence[str], ca: str) -> bool:
    """Return whether `cas` contains the given CA."""
    return any(same(ca, one) for one in cas)


def permitted_names(ca: str) -> frozenset[str]:
    """Return the DNS names and addresses in the name constraints of an HTTPS CA that meshctl has created."""
    extensions = x509.load_pem_x509_certificate(ca.encode()).extensions
    subtrees = extensions.get_extension_for_class(x509.NameConstraints).value.permitted_subtrees or ()
    return frozenset(
        one.value if isinstance(one, x509.DNSName) else str(ip_network(one.value).network_address) for one in subtrees
    )


def bundle(text: str) -> tuple[str, ...]:
    """Split a text into its PEM certificates, skipping invalid ones."""
    return tuple(pem for pem in _CERTIFICATE.findall(text) if inspect(pem))


def common_name(certificate: str) -> str:
    """Return the common name of a PEM certificate's subject, or "" if it has none."""
    subject = x509.load_pem_x509_certificate(certificate.encode()).subject
    return next((str(name.value) for name in subject.get_attributes_for_oid(NameOID.COMMON_NAME)), "")


def serial(certificate: str) -> str:
    """Return a PEM certificate's serial number in the format that openssl prints."""
    number = f"{x509.load_pem_x509_certificate(certificate.encode()).serial_number:X}"
    return number.zfill(len(number) + len(number) % 2)


def same(one: str, other: str) -> bool:
    """Return whether two PEM texts contain the same certificate, ignoring surrounding whitespace and comments."""
    try:
        first, second = (x509.load_pem_x509_certificate(text.encode()) for text in (one, other))
    except ValueError:
        return False
    return first == second


def _names(certificate: x509.Certificate) -> frozenset[str]:
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return frozenset()
    addresses = names.get_values_for_type(x509.IPAddress)
    return frozenset([*names.get_values_for_type(x509.DNSName), *(str(address) for address in addresses)])


def _usages(certificate: x509.Certificate) -> frozenset[str]:
    try:
        usages = certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    except x509.ExtensionNotFound:
        return frozenset()
    known = {ExtendedKeyUsageOID.SERVER_AUTH: "server", ExtendedKeyUsageOID.CLIENT_AUTH: "client"}
    return frozenset(known[usage] for usage in usages if usage in known)
