"""Read and write the record of the bond that meshctl has created on a host's management NIC."""

from dataclasses import dataclass

from meshctl.host.base import File, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.parsing import parse_output, parser
from meshctl.topology.interfaces import on_other_parent, vlan_parent

RECORD = "/usr/local/lib/meshctl/lan-bond"
"""The path of the record. roles/preflight/facts.sh contains the same path."""


@dataclass(frozen=True, slots=True)
class CreatedBond:
    """A bond on the management NIC, as meshctl's files on the host describe it."""

    management_nic: str
    """The bond, or the management VLAN on it."""
    mac: str
    mtu: int
    members: tuple[str, ...]
    options: tuple[tuple[str, str], ...]
    """The settings of the bonding driver, as `ip link` takes them."""

    @property
    def name(self) -> str:
        """The name of the bond itself."""
        return vlan_parent(self.management_nic)

    @property
    def vlan(self) -> str:
        """The id of the management VLAN, or "" if the management network is untagged."""
        return self.management_nic.partition(".")[2]

    @property
    def mode(self) -> str:
        """The bonding mode."""
        return dict(self.options)["mode"]

    @property
    def arguments(self) -> list[str]:
        """The options as arguments of `ip link`."""
        return [word for option in self.options for word in option]

    @property
    def installed_nic(self) -> str:
        """The interface for which the owner's network configuration is written."""
        return on_other_parent(self.management_nic, self.members[0])


def record_file(bond: CreatedBond) -> File:
    """Return the content of `RECORD`."""
    words = [bond.management_nic, bond.mac, str(bond.mtu), ",".join(bond.members), *bond.arguments]
    return text(f"# {HEADER}\n{' '.join(words)}\n")


@parser
def record(content: str) -> CreatedBond | None:
    """Parse the content of `RECORD`, or return None if it is empty."""
    if not content.strip():
        return None
    management_nic, mac, mtu, members, *words = content.splitlines()[-1].split()
    options = tuple(zip(words[::2], words[1::2], strict=True))
    return CreatedBond(management_nic, mac, int(mtu), tuple(members.split(",")), options)


async def read_record(host: Host) -> CreatedBond | None:
    """Return the bond that meshctl has created on the host, if there is one."""
    return parse_output(host.name, ("cat", RECORD), record, await host.read(RECORD) or "")
