"""The paths of a host's TLS files, which the `pki` role writes."""

from dataclasses import dataclass

from meshctl.host.base import Host

FOLDER = "/etc/ovn/pki"
"""The directory with the files for OVN, Open vSwitch and Incus."""
CA = f"{FOLDER}/ca.pem"
CERTIFICATE = f"{FOLDER}/cert.pem"
KEY = f"{FOLDER}/key.pem"
AUTHORITY = f"{FOLDER}/authority.pem"
"""The key and certificate of the OVN CA."""

HTTPS_FOLDER = "/etc/ssl/meshctl"
"""The directory with the files for the status page and S3."""
HTTPS_CA = f"{HTTPS_FOLDER}/ca.crt"
"""The certificate of the HTTPS CA, which browsers import."""
HTTPS_TRUSTED = f"{HTTPS_FOLDER}/trusted.pem"
"""The HTTPS CA, and any other CA from which a server of the cluster has its certificate."""
HTTPS_CERTIFICATE = f"{HTTPS_FOLDER}/cert.pem"
HTTPS_KEY = f"{HTTPS_FOLDER}/key.pem"
HTTPS_AUTHORITY = f"{HTTPS_FOLDER}/authority.pem"
"""The key and certificate of the HTTPS CA."""

GATEWAY_COPY = "/run/meshctl-gateway.pem"
"""The copy of the certificate and key that an S3 gateway read at startup. A running gateway never reloads them."""


@dataclass(frozen=True, slots=True)
class Paths:
    """The paths of the trusted CAs, a certificate and its key."""

    trusted: str
    certificate: str
    key: str


OVN = Paths(CA, CERTIFICATE, KEY)
HTTPS = Paths(HTTPS_TRUSTED, HTTPS_CERTIFICATE, HTTPS_KEY)


async def https_paths(host: Host) -> Paths:
    """Return the files that the HTTPS servers use.

    On a cluster from meshctl 0.5.0 or earlier, they use those of OVN until the next bootstrap. Gates and backups must
    work there too.
    """
    return OVN if await host.read(HTTPS_TRUSTED) is None else HTTPS
