"""Find out which IP addresses are in use on a NIC's network. The probe works even if the NIC has no IP address."""

from collections.abc import Iterable
from pathlib import Path

from meshctl.host.base import Host, Result

ANSWERED, SILENT = 0, 1
"""The exit statuses of a probe. Any other status means that the probe could not be sent."""

SCRIPT = Path(__file__).with_suffix(".pl").read_bytes()
_LINK_LOCAL = "169.254.0.1"
"""A source address that no machine chooses for itself (RFC 3927, 2.1)."""


async def probe_addresses(
    host: Host, nic: str, addresses: Iterable[str], seconds: int, *, leased: bool = False
) -> Result:
    """Probe IPv4 or IPv6 addresses. The output has a line "ADDRESS MAC" for each address that answered.

    dhcpcd gives up an address that is probed. Addresses that may be `leased` are therefore asked for with a source.
    """
    argv = ["perl", "-", nic, ",".join(addresses), host.patience(seconds)]
    if leased:
        argv.append(_LINK_LOCAL)
    return await host.query(argv, stdin=SCRIPT, ok=None)
