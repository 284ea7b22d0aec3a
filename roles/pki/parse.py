"""Describe and validate the certificates on a host."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime

from meshctl.pki.certs import Facts, bundle, contains_ca, inspect, issuer_of


@dataclass(frozen=True, slots=True)
class HostCertificates:
    """The contents of a host's certificate files for one purpose. A missing file is represented by ""."""

    ca: str
    certificate: str
    public_key: str
    """The public key that the host derives from its private key."""
    key_mode: str
    """The mode and owner of the private key file, such as `600 root:root`."""
    trusted: bool
    """Whether the host's own openssl, with the host's own clock, accepts the certificate."""

    @property
    def trusts(self) -> tuple[str, ...]:
        """The CAs that the host trusts."""
        return bundle(self.ca)


def fault(carried: HostCertificates, names: Collection[str], cas: Sequence[str], valid_at: datetime) -> str:
    """Return why the host needs a new certificate for these names, or "" if it does not."""
    facts = inspect(carried.certificate)
    if facts is None:
        return "the certificate can't be read" if carried.certificate.strip() else "the host has no certificate"
    if issuer_of(carried.certificate, cas) is None:
        return "the certificate is not from this cluster's CA"
    if missing := set(names) - facts.names:
        return f"the certificate is not valid for {', '.join(sorted(missing))}"
    if facts.not_after <= valid_at:
        return f"the certificate is valid only until {facts.not_after:%Y-%m-%d}"
    return _key_fault(carried, facts)


def common_cas(hosts: Sequence[HostCertificates]) -> tuple[str, ...]:
    """Return the CAs that all hosts trust."""
    first, *others = hosts
    return tuple(ca for ca in first.trusts if all(contains_ca(other.trusts, ca) for other in others))


def _key_fault(carried: HostCertificates, facts: Facts) -> str:
    if carried.public_key.strip() != facts.public_key.strip():
        return "the private key is missing or belongs to a different certificate"
    if carried.key_mode != "600 root:root":
        return f"the private key has mode {carried.key_mode}, so other users may have read it"
    return ""
