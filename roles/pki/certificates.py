"""What `meshctl certs` does with the cluster's certificates. OVN serves with them; Incus talks to OVN with a copy."""

from meshctl.contract.certificates import Certificates

from .incus_certificate import replace_expired
from .renewal import Renewal, certificates
from .takeover import Clear, Cross, Trust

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
