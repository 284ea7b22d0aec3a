"""Read how much memory a host has."""

from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser

MEMINFO = "/proc/meminfo"


async def total_memory(host: Host) -> int:
    """Return the host's memory in bytes."""
    return parse_output(host.name, ("cat", MEMINFO), total, await host.read(MEMINFO) or "")


@parser
def total(meminfo: str) -> int:
    """Return MemTotal from /proc/meminfo in bytes. Raise ValueError if it is missing."""
    for line in meminfo.splitlines():
        if line.startswith("MemTotal:"):
            return int(line.split()[1]) * 1024
    raise ValueError("no MemTotal")
