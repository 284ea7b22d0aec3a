"""Create EC P-256 certificates for servers and clients.

Certificates are valid from one day before their creation, in case a host's clock is behind. All times are in UTC.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from ipaddress import IPv4Address, IPv6Address, ip_network

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import pkcs12
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from meshctl.errors import SecretsError
from meshctl.pki.certs import NEVER

INCUS_LIFE = timedelta(days=3652)
"""The lifetime that Incus gives its own certificates."""
HTTPS_LIFE = timedelta(days=730)
"""The lifetime of a certificate for browsers. Apple's systems reject more than 825 days."""

Name = IPv4Address | IPv6Address | str
"""An address or a DNS name in a certificate."""

SigningKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey

_BACKDATED = timedelta(days=1)  # A host whose clock is behind must not reject its certificate as not yet valid.


@dataclass(frozen=True, slots=True)
class Leaf:
    """A certificate and its private key, both PEM."""

    certificate: str
    key: str = field(repr=False)


def https_leaf(ca: x509.Certificate, signer: SigningKey, name: str, addresses: Sequence[Name]) -> Leaf:
    """Issue a server certificate for two years. The certificate expires no later than the CA."""
    ends = min(datetime.now(UTC) + HTTPS_LIFE, ca.not_valid_after_utc)
    return _leaf(ca, signer, [name, *addresses], [ExtendedKeyUsageOID.SERVER_AUTH], ends)


def ovn_leaf(ca: x509.Certificate, signer: SigningKey, name: str, addresses: Sequence[Name]) -> Leaf:
    """Issue a certificate for both server and client use, which lasts as long as the CA."""
    usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    return _leaf(ca, signer, [name, *addresses], usages, ca.not_valid_after_utc)


def _leaf(
    ca: x509.Certificate,
    signer: SigningKey,
    names: Sequence[Name],
    usages: Sequence[x509.ObjectIdentifier],
    ends: datetime,
) -> Leaf:
    key = new_key()
    alternatives = [x509.DNSName(one) if isinstance(one, str) else x509.IPAddress(one) for one in dict.fromkeys(names)]
    certificate = (
        _builder(_name(str(names[0])), ca.subject, key.public_key(), datetime.now(UTC), ends)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(ca=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
        .add_extension(_authority_key_id(ca), critical=False)
        .sign(signer, hashes.SHA256())
    )
    return Leaf(pem(certificate), key_pem(key).decode())


def self_signed(name: str) -> Leaf:
    """Create a self-signed server certificate that is valid for ten years, like those that Incus generates."""
    key, now = new_key(), datetime.now(UTC)
    certificate = (
        _builder(_name(name), _name(name), key.public_key(), now, now + INCUS_LIFE)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(ca=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
        .sign(key, hashes.SHA256())
    )
    return Leaf(pem(certificate), key_pem(key).decode())


def browser_identity(name: str, password: str) -> tuple[bytes, bytes]:
    """Create a self-signed client certificate. Return it as DER, and with its key as a PKCS #12 file.

    The file uses 3DES, because the keychains of older macOS and Android releases cannot read AES.
    """
    key, now = new_key(), datetime.now(UTC)
    certificate = (
        _builder(_name(name), _name(name), key.public_key(), now, now + INCUS_LIFE)
        .add_extension(_key_usage(ca=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH]), critical=False)
        .sign(key, hashes.SHA256())
    )
    encryption = (
        serialization.PrivateFormat.PKCS12.encryption_builder()
        .key_cert_algorithm(pkcs12.PBES.PBESv1SHA1And3KeyTripleDESCBC)
        .hmac_hash(hashes.SHA1())  # noqa: S303  (the same keychains)
        .build(password.encode())
    )
    bundle = pkcs12.serialize_key_and_certificates(name.encode(), key, certificate, None, encryption)
    return certificate.public_bytes(serialization.Encoding.DER), bundle


def root(key: SigningKey, name: str, only_for: Sequence[Name] = (), ends: datetime = NEVER) -> x509.Certificate:
    """Create the self-signed certificate of a CA. `only_for` restricts it to servers with these names."""
    subject = _name(name)
    builder = (
        _builder(subject, subject, key.public_key(), datetime.now(UTC), ends)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(ca=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )
    if only_for:
        builder = builder.add_extension(_name_constraints(only_for), critical=True)
        builder = builder.add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
    return builder.sign(key, hashes.SHA256())


def _name_constraints(names: Sequence[Name]) -> x509.NameConstraints:
    """Return the constraints for these names, which must include both a DNS name and an address.

    A kind of name that is not listed would be unconstrained (RFC 5280, 4.2.1.10). A permitted DNS name includes its
    subdomains, so a host called `app` would open a top-level domain. Subdomains are therefore excluded, unless another
    of the names is among them.
    """
    domains = [name for name in dict.fromkeys(names) if isinstance(name, str)]
    addresses = [x509.IPAddress(ip_network(name)) for name in dict.fromkeys(names) if not isinstance(name, str)]
    subdomains = [f".{name}" for name in domains if not any(other.endswith(f".{name}") for other in domains)]
    return x509.NameConstraints([*map(x509.DNSName, domains), *addresses], list(map(x509.DNSName, subdomains)))


def new_key() -> ec.EllipticCurvePrivateKey:
    """Generate a private key for a CA or a host."""
    return ec.generate_private_key(ec.SECP256R1())


def pem(certificate: x509.Certificate) -> str:
    """Encode a certificate as PEM."""
    return certificate.public_bytes(serialization.Encoding.PEM).decode()


def key_pem(key: SigningKey) -> bytes:
    """Encode a private key as unencrypted PEM."""
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def _authority_key_id(ca: x509.Certificate) -> x509.AuthorityKeyIdentifier:
    """Return the authority key identifier for certificates that this CA issues.

    The identifier is copied from the CA's certificate if possible, because other software may compute it differently.
    """
    try:
        own = ca.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    except x509.ExtensionNotFound:
        return x509.AuthorityKeyIdentifier.from_issuer_public_key(_supported_public_key(ca.public_key()))
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(own)


def _supported_public_key(key: object) -> ec.EllipticCurvePublicKey | rsa.RSAPublicKey:
    if isinstance(key, ec.EllipticCurvePublicKey | rsa.RSAPublicKey):
        return key
    raise SecretsError("the CA's key is neither EC nor RSA")


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePublicKey | rsa.RSAPublicKey,
    now: datetime,
    end: datetime,
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _BACKDATED)
        .not_valid_after(end)
    )


def _name(common: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common)])


def _key_usage(*, ca: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not ca,
        key_cert_sign=ca,
        crl_sign=ca,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
