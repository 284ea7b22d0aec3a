"""This host's Incus leaves the OVN servers of a host that was lost.

Its client has no probes and no deadlines (6.0.4 to 7.0): it waits for a silent server as long as TCP does, and no
instance starts meanwhile. So its connections there are ended, and new ones are refused at once.
"""

from collections.abc import Collection, Sequence

from meshctl.services.onhost import Daemons

TABLE = "table inet meshctl-healing"
"""The unit deletes it when the agent ends."""


class Failover:
    """`ports`: of both databases."""

    def __init__(self, daemons: Daemons, ports: Sequence[str]) -> None:
        self._daemons, self._ports = daemons, ports
        self._avoided: list[str] | None = []

    def avoid(self, addresses: Collection[str]) -> None:
        """These loopbacks, and no others."""
        if sorted(addresses) == self._avoided:
            return
        self._avoided = None
        refusal = f"tcp dport {{ {', '.join(self._ports)} }} reject with tcp reset;"
        rules = " ".join(f"{'ip6' if ':' in one else 'ip'} daddr {one.strip('[]')} {refusal}" for one in addresses)
        table = f"; {TABLE} {{ chain lost {{ type filter hook output priority 0; {rules} }}; }}" if rules else ""
        self._daemons.run("nft", f"add {TABLE}; delete {TABLE}{table}")
        for server in (f"{one}:{port}" for one in addresses for port in self._ports):
            self._daemons.run("ss", "-Ktn", "dst", server)
        self._avoided = sorted(addresses)
