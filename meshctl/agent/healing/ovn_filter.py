"""Disconnect the local Incus daemon from the OVN databases of a lost host.

The OVN client in Incus 6.0.4 to 7.0 has no probes and no timeouts. It waits for an unresponsive server until TCP gives
up, and no instance can start meanwhile. The agent therefore closes these connections and rejects new ones.
"""

from collections.abc import Collection, Sequence

from meshctl.agent.system import System

TABLE = "table inet meshctl-healing"
"""The agent's nftables table. The systemd unit deletes it when the agent exits."""


class OvnFilter:
    """A packet filter that rejects connections to the OVN databases on failed hosts.

    `ports` lists the TCP ports of the northbound and southbound databases.
    """

    def __init__(self, system: System, ports: Sequence[str]) -> None:
        self._system, self._ports = system, ports
        self._avoided: list[str] | None = []

    def avoid(self, addresses: Collection[str]) -> None:
        """Block OVN connections to exactly these loopback addresses, and unblock all other addresses."""
        if sorted(addresses) == self._avoided:
            return
        self._avoided = None
        refusal = f"tcp dport {{ {', '.join(self._ports)} }} reject with tcp reset;"
        rules = " ".join(f"{'ip6' if ':' in one else 'ip'} daddr {one.strip('[]')} {refusal}" for one in addresses)
        table = f"; {TABLE} {{ chain lost {{ type filter hook output priority 0; {rules} }}; }}" if rules else ""
        self._system.run("nft", f"add {TABLE}; delete {TABLE}{table}")
        for server in (f"{one}:{port}" for one in addresses for port in self._ports):
            self._system.run("ss", "-Ktn", "dst", server)
        self._avoided = sorted(addresses)
