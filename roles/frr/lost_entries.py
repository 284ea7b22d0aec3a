"""Give zebra the entries of prefix lists that it has missed.

zebra gets its lists through mgmtd, which can lose a line that the routing daemons have accepted (seen with FRR 10.3).
`show running-config` merges all daemons and hides the loss, while zebra rejects every route that the entry permits.
"""

import re

from meshctl.host.base import Host
from meshctl.topology import Topology

from . import vty
from .observing import state_command

_LIST = re.compile(r"^(\w+): (ip(?:v6)? prefix-list \S+): .*\n((?: +seq .*\n)*)", re.MULTILINE)


def lost_lines(shown: str, wanted: str) -> str:
    """Return the lines of `wanted` that another daemon has in the output of `show ip prefix-list`, and zebra lacks."""
    zebra: set[str] = set()
    others: set[str] = set()
    for daemon, name, entries in _LIST.findall(shown):
        lines = (f"{name} {entry.strip()}" for entry in entries.splitlines())
        (zebra if daemon == "ZEBRA" else others).update(lines)
    lost = others - zebra
    return "".join(f"{line}\n" for line in wanted.splitlines() if line in lost)


async def restore(topology: Topology, host: Host, wanted: str) -> None:
    """Load the lost entries again. Raises WaitError if zebra still lacks them."""

    async def lost() -> str:
        return lost_lines((await host.query(state_command(topology), ok=None)).stdout, wanted)

    if lines := await lost():
        await vty.load_lines(host, lines, reason="zebra lacks an entry of the list of accepted routes")
        await host.until("zebra to load the list of accepted routes", lost, timeout=10)
