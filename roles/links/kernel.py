"""Read a host's network interfaces from its kernel."""

from meshctl.host.base import Host
from meshctl.services.parsing import parse_output

from .parse import Link, links

SHOW_ADDRESSES = ("ip", "-j", "addr", "show")


async def read_links(host: Host) -> dict[str, Link]:
    """Return the host's interfaces, keyed by name."""
    return parse_output(host.name, SHOW_ADDRESSES, links, (await host.query(SHOW_ADDRESSES)).stdout)
