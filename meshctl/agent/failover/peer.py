"""Another host, as the route watch knows it."""

from dataclasses import dataclass

from meshctl.agent.system import System


@dataclass(frozen=True)
class Peer:
    """Another host. `links` holds the address that reaches it on each direct link."""

    name: str
    address: str
    links: tuple[str, ...]
    incus_port: int
    lan_address: str = ""

    def is_only_cut_off(self, system: System) -> bool:
        """Return whether the host answers in the LAN, but on no link, as it does while its mesh NICs reset.

        The kernel of a frozen host answers on the links too. `-L` keeps this host from answering a multicast itself.
        """
        if not (self.lan_address and system.reaches(self.lan_address)):
            return False
        return not any(system.reaches("-L", link) for link in self.links)

    def disconnect(self, system: System, port: int | None = None) -> None:
        """Close the local TCP connections to the host, so that their programs turn to another host at once.

        This is the only way to hurry the kernel's Ceph client, which waits 30 s for its monitor.
        """
        address = f"[{self.address}]" if ":" in self.address else self.address
        system.run("ss", "-Ktn", "dst", f"{address}:{port}" if port else address)

    def disconnect_incus(self, system: System) -> None:
        """Close Incus' connections to the host, which the host has closed while its reset could not arrive.

        TCP can take as long again as the outage to find that out. Until then Incus misses the host's events, and an
        `incus` command waits forever for an operation that has ended there.
        """
        self.disconnect(system, self.incus_port)
