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

    def disconnect(self, system: System, port: int | None = None) -> None:
        """Close the local TCP connections to the host, so that their programs turn to another host at once.

        This is the only way to hurry the kernel's Ceph client, which waits 30 s for its monitor.
        """
        address = f"[{self.address}]" if ":" in self.address else self.address
        system.run("ss", "-Ktn", "dst", f"{address}:{port}" if port else address)
