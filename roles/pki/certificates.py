"""Provide the operations that `meshctl certs` performs on the host certificates.

OVN's servers present these certificates. Incus uses a copy of one as its client certificate for OVN.
"""

from meshctl.contract.certificates import Certificates

from .incus_certificate import replace_expired
from .reading import certificates
from .renewal import Clear, Cross, Renewal, Trust

CERTIFICATES = Certificates(
    found=certificates,
    renewal=Renewal,
    trust=Trust,
    cross=Cross,
    clear=Clear,
    served_by="ovn",
    copied_by="incus_network",
    repair=replace_expired,
)
