"""Certificate authorities (CAs): the two that the hosts keep, and those in the operator's state directory.

OVN's daemons accept any certificate from their CA, regardless of its name, so the OVN CA signs nothing else. The HTTPS
CA signs the certificates of the status page and S3, and is valid only for the cluster's names. Neither expires.

The state directory can hold the operator's own CA, which then signs the HTTPS certificates. Its key never reaches a
host, and is decrypted only to issue certificates.
"""

import re
import secrets as chance
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization

from meshctl.errors import SecretsError
from meshctl.pki import issuing
from meshctl.pki.certs import common_name, inspect
from meshctl.pki.issuing import Leaf, Name, SigningKey
from meshctl.secrets import BEGIN, END, PLAIN, Seal, encrypt_secret
from meshctl.state import StateFolder

CA_FILE = "ca.pem"
"""The file with the certificate of the operator's CA, and usually its key.

meshctl 0.5.0 and earlier created a CA in this file. Such a CA signs nothing any more.
"""

KEY_FILE = "ca.key"
"""The separate key file of the operator's CA. The certificate is then in `ca.pem`."""

NEXT_FILE = "ca.new.pem"
"""The file with the key and certificate of the operator's next CA, which `certs renew --ca` puts in place."""

RESTORED_FILE = "https-ca.pem"
"""The file with the key and certificate of the HTTPS CA from a backup, which a rebuilt cluster takes over."""

_OWN_NAME = re.compile(r"meshctl (OVN |HTTPS )?CA of ")
_LONGEST_CLUSTER_NAME = 32  # A common name has at most 64 characters.
_RECIPIENTS = "Recipients: "
_ARMOR = re.compile(re.escape(BEGIN.encode()) + b".*?" + re.escape(END.encode()) + rb"\s", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Authority:
    """A certificate authority with its key."""

    certificate: str
    _key: bytes = field(repr=False)
    """File content that includes the private key, as PEM or encrypted with age. Surrounding text is ignored."""
    where: Path = Path()
    """The file in the state directory, if the CA is from there."""
    _seal: Seal = field(default=PLAIN, repr=False)

    @classmethod
    def load(cls, state: StateFolder, file: str = CA_FILE) -> "Authority | None":
        """Load a CA from the state directory, or return None if it has no such file.

        Raises SecretsError if the certificate is unreadable, is not a valid CA, or does not match an unencrypted key.
        """
        content = state.read_secret(file)
        separate_key = state.read_secret(KEY_FILE) if file == CA_FILE else None
        if content is None and separate_key is None:
            return None
        try:
            certificate = x509.load_pem_x509_certificate(content or b"")
        except ValueError as error:
            raise _damaged_ca_error(state.path / file) from error
        authority = cls(issuing.pem(certificate), separate_key or content or b"", state.path / file, state.seal)
        if not authority.made_here:
            _check_ca(state.path / file, certificate)
        if not authority.sealed:
            authority.unlock()
        return authority

    @classmethod
    def parse(cls, text: str) -> "Authority | None":
        """Return the CA in a text with an unencrypted key and its certificate, or None if it has no such pair."""
        try:
            authority = cls(issuing.pem(x509.load_pem_x509_certificate(text.encode())), text.encode())
            authority.unlock()
        except (ValueError, SecretsError):
            return None
        return authority

    @classmethod
    def for_ovn(cls, cluster: str) -> "Authority":
        """Create a CA for OVN."""
        return cls._self_signed(issuing.new_key(), _new_name("OVN", cluster))

    @classmethod
    def for_https(cls, cluster: str, names: Sequence[Name]) -> "Authority":
        """Create a CA that is valid only for servers with these names."""
        return cls._self_signed(issuing.new_key(), _new_name("HTTPS", cluster), names)

    @classmethod
    def _self_signed(cls, key: SigningKey, name: str, only_for: Sequence[Name] = ()) -> "Authority":
        return cls(issuing.pem(issuing.root(key, name, only_for)), issuing.key_pem(key))

    def valid_for(self, names: Sequence[Name]) -> "Authority":
        """Return this CA with other name constraints.

        The key and the subject stay, so a client with the earlier certificate still accepts the earlier names.
        """
        return self._self_signed(self.unlock(), common_name(self.certificate), names)

    def plain_text(self) -> str:
        """Return the unencrypted key and the certificate. Raises SecretsError if the key cannot be decrypted."""
        return issuing.key_pem(self.unlock()).decode() + self.certificate

    def save(self, state: StateFolder, file: str, *, only_copy: bool = True) -> None:
        """Write the CA to the state directory, encrypted to its recipients if it has any.

        If this is the only copy, raises SecretsError unless the operator's identity can decrypt the result.
        """
        key, seal = issuing.key_pem(self.unlock()), state.seal
        if seal.recipients:
            sealed = seal.encrypt(key) if only_copy else encrypt_secret(key, seal.recipients)
            key = f"{_RECIPIENTS}{', '.join(seal.recipients)}\n".encode() + sealed
        state.write_secret(file, key + self.certificate.encode())

    @property
    def sealed(self) -> bool:
        """Whether the key is encrypted."""
        return _ARMOR.search(self._key) is not None

    @property
    def recipients(self) -> tuple[str, ...]:
        """The age recipients listed in the key file, or an empty tuple if the key is not encrypted."""
        named = re.search(rf"^{_RECIPIENTS}(.+)$", self._key.decode(errors="replace"), re.MULTILINE)
        return tuple(named[1].split(", ")) if named and self.sealed else ()

    @property
    def made_here(self) -> bool:
        """Whether meshctl generated this CA, as opposed to the operator supplying it."""
        return is_made_here(self.certificate)

    @property
    def begins(self) -> datetime:
        """The time from which the CA is valid."""
        return self._certificate().not_valid_before_utc

    def unlock(self) -> SigningKey:
        """Return the CA's private key.

        Raises SecretsError if it cannot be decrypted or does not match the certificate.
        """
        try:
            key = serialization.load_pem_private_key(self._plain(), password=None)
        except (ValueError, TypeError, UnsupportedAlgorithm) as error:  # TypeError means that the key has a passphrase.
            raise _damaged_ca_error(self.where) from error
        if not isinstance(key, SigningKey) or key.public_key() != self._certificate().public_key():
            raise _damaged_ca_error(self.where)
        return key

    def issue_for_https(self, name: str, addresses: Sequence[Name]) -> Leaf:
        """Issue a server certificate for two years. Raises SecretsError if the CA's key is unusable."""
        return issuing.https_leaf(self._certificate(), self.unlock(), name, addresses)

    def issue_for_ovn(self, name: str, addresses: Sequence[Name]) -> Leaf:
        """Issue a certificate for both server and client use, which lasts as long as the CA."""
        return issuing.ovn_leaf(self._certificate(), self.unlock(), name, addresses)

    def _plain(self) -> bytes:
        armor = _ARMOR.search(self._key)
        return self._seal.decrypt(armor[0], f"the key of the CA in {self.where}") if armor else self._key

    def _certificate(self) -> x509.Certificate:
        return x509.load_pem_x509_certificate(self.certificate.encode())


def _new_name(purpose: str, cluster: str) -> str:
    """Return a unique name. It tells two CAs apart in a server's certificate request and in a browser's list."""
    return f"meshctl {purpose} CA of {cluster[:_LONGEST_CLUSTER_NAME]} {chance.token_hex(4)}"


def is_made_here(ca: str) -> bool:
    """Return whether meshctl generated the CA with this certificate."""
    return _OWN_NAME.match(common_name(ca)) is not None


def is_issuer_made_here(certificate: str) -> bool:
    """Return whether meshctl generated the CA that has issued this certificate."""
    facts = inspect(certificate)
    return facts is not None and _OWN_NAME.match(facts.issuer.removeprefix("CN=")) is not None


def is_for_ovn(ca: str) -> bool:
    """Return whether the CA signs only for OVN, unlike the single CA of meshctl 0.5.0 and earlier."""
    return common_name(ca).startswith("meshctl OVN CA of ")


def operators_ca(state: StateFolder, file: str = CA_FILE) -> Authority | None:
    """Return the CA that the operator has put into the state directory, or None."""
    authority = Authority.load(state, file)
    return authority if authority and not authority.made_here else None


def succeed(state: StateFolder) -> None:
    """Replace the operator's CA with the next one, and delete the old key.

    If this is interrupted, either the old CA or the new CA remains usable.
    """
    separate_key = state.read_secret(KEY_FILE)
    # Merge an operator's two files first, or the new certificate would be paired with the old key.
    if separate_key is not None:
        state.write_secret(CA_FILE, separate_key + (state.read_secret(CA_FILE) or b""))
        state.remove_secret(KEY_FILE)
    state.promote_secret(CA_FILE, NEXT_FILE)


def protect(state: StateFolder) -> list[str]:
    """Encrypt every CA key to the configured age recipients, and return notes for the operator.

    Each key file is replaced atomically, after checking that the operator's identity can decrypt the new content.
    Raises SecretsError if that check fails. A key that is already encrypted to other recipients is re-encrypted only if
    the operator supplied an identity.
    """
    notes = []
    for file in (CA_FILE, NEXT_FILE, RESTORED_FILE) if state.seal.recipients else ():
        authority = Authority.load(state, file)
        if authority is None or authority.recipients == state.seal.recipients:
            continue
        if authority.sealed and state.seal.identity is None:
            notes.append(
                f"{authority.where}: the key is still encrypted to different recipients than the topology configures. "
                "To re-encrypt it, run meshctl with an age identity that can decrypt it"
            )
            continue
        authority.save(state, file)
        if file == CA_FILE:
            state.remove_secret(KEY_FILE)
        notes.append(_encryption_note(authority))
    return notes


def _encryption_note(before: Authority) -> str:
    rest = (
        ""
        if before.sealed
        else "; backups of this directory and free disk blocks may still contain the unencrypted key"
    )
    return f"{before.where}: the CA's key is now encrypted to the topology's secrets.age_recipients{rest}"


def _check_ca(file: Path, certificate: x509.Certificate) -> None:
    """Raise SecretsError if clients would reject the CA certificate. This check runs before any host receives it."""
    faults = []
    try:
        if not certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca:
            faults.append("is not a CA certificate (CA:FALSE)")
    except x509.ExtensionNotFound:
        faults.append("is not marked as a CA (basicConstraints)")
    try:
        if not certificate.extensions.get_extension_for_class(x509.KeyUsage).value.key_cert_sign:
            faults.append("may not sign certificates (keyUsage)")
    except x509.ExtensionNotFound:
        pass  # without it everything is allowed (RFC 5280, 4.2.1.3)
    if certificate.issuer != certificate.subject:
        faults.append("was issued by another CA (the servers send no intermediate certificates)")
    now = datetime.now(UTC)
    if certificate.not_valid_after_utc <= now:
        faults.append(f"expired on {certificate.not_valid_after_utc:%Y-%m-%d}")
    if certificate.not_valid_before_utc > now:
        faults.append(f"is not valid before {certificate.not_valid_before_utc:%Y-%m-%d}")
    if faults:
        raise SecretsError(
            f"the certificate in {file} can't be the cluster's CA: it {' and '.join(faults)}",
            advice="Put a valid CA certificate and key in the file, or remove the file so that meshctl creates a CA.",
        )


def _damaged_ca_error(file: Path) -> SecretsError:
    beside = f" (the key may also be in {KEY_FILE})" if file.name == CA_FILE else ""
    return SecretsError(
        f"the CA's key and certificate in {file}{beside} can't be read or don't match; "
        "the key must be EC or RSA, without a passphrase",
        advice="Restore the file from a backup of the state directory, or remove it to use the cluster's own CA.",
    )
