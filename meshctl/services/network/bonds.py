"""Derive the options of the kernel's bonding driver, and read the state that it shows in /sys."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.topology.document import BondSettings

MII = 100
"""The bond's link monitoring interval (miimon) in milliseconds. By default, the driver does not monitor links."""

NO_PARTNER = "00:00:00:00:00:00"
"""The partner MAC address that a bond shows until it receives an LACP packet.

Until then, the bonding driver uses only one member of the bond.
"""

_READ = 'cd /sys/class/net && exec grep -sH "" $*'
_OF_BOND = ("mode", "active_slave", "ad_partner_mac", "ad_num_ports")
_STATUS = "bonding_slave/mii_status"


@dataclass(frozen=True, slots=True)
class Bond:
    """The state of one bond. Fields that do not apply to its mode are empty."""

    mode: str
    active: str
    partner: str
    """The MAC address of the LACP partner."""
    ports: int
    """The number of members in the active LACP aggregator."""
    members: Mapping[str, bool]
    """The link state of each member NIC."""

    @property
    def has_partner(self) -> bool:
        """Whether the other end answers the bond's LACP packets."""
        return self.partner not in {"", NO_PARTNER}


def bond_options(bond: BondSettings) -> tuple[tuple[str, str], ...]:
    """Return a bond's settings as `ip link` options, with the mode first.

    See Documentation/networking/bonding.rst in the kernel source.
    """
    lacp = bond.mode == "802.3ad"
    found = [("mode", bond.mode), ("miimon", str(MII))]
    if lacp or bond.mode == "balance-xor":
        found.append(("xmit_hash_policy", bond.hash))
    if lacp:
        found += [("lacp_rate", bond.lacp_rate), ("min_links", str(bond.min_links))]
    return tuple(found)


async def read_states(host: Host, members: Mapping[str, Sequence[str]]) -> dict[str, Bond]:
    """Read the state of the bonds whose members are given by bond name, omitting the bonds that do not exist."""
    if not members:
        return {}
    files = [f"{bond}/bonding/{name}" for bond in members for name in _OF_BOND]
    files += [f"{nic}/{_STATUS}" for nics in members.values() for nic in nics]
    result = await host.query(["sh", "-c", _READ, "bonds", *files], ok=(0, 1, 2))
    values = parse_output(host.name, result.argv, attributes, result.stdout)
    return {bond: _state(bond, nics, values) for bond, nics in members.items() if f"{bond}/bonding/mode" in values}


@parser
def attributes(text: str) -> dict[str, str]:
    """Parse the output of `grep -H ""` on files in /sys/class/net into a mapping from path to content."""
    return dict(line.split(":", 1) for line in text.splitlines())


def _state(bond: str, nics: Sequence[str], values: Mapping[str, str]) -> Bond:
    def of(name: str) -> str:
        return values.get(f"{bond}/bonding/{name}", "").strip()

    links = {nic: values.get(f"{nic}/{_STATUS}", "") == "up" for nic in nics}
    # `mode` contains the name and the number, such as "802.3ad 4".
    return Bond(of("mode").split(" ")[0], of("active_slave"), of("ad_partner_mac"), int(of("ad_num_ports") or 0), links)
