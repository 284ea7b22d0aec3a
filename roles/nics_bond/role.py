"""The nics_bond role, which checks the members of the bond on the management NIC, and the switch behind them."""

from collections.abc import Iterator
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Host
from meshctl.services.network.bonds import NO_PARTNER, Bond, read_states
from meshctl.topology import Node


class NicsBondRole(Role):
    """The role that checks the bond which the nics role has created. It changes nothing.

    No other role needs it, because the bond works through one member. A dead member thus holds up no other repair.
    """

    name: ClassVar[str] = "nics_bond"
    summary: ClassVar[str] = "every member of the bond on the management NIC works, and the switch answers LACP"
    needs: ClassVar[frozenset[str]] = frozenset({"nics"})
    carries: ClassVar[bool] = False

    def is_in_topology(self) -> bool:
        """Return whether a host has a bond on its management NIC."""
        return any(node.bond for node in self.topology.nodes)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each member has a link, and that the switch has all of them in one LACP group."""
        found = await cluster.each(_read_problems)
        return [one for own in found.values() for one in own]


async def _read_problems(node: Node, host: Host) -> list[Problem]:
    states = await read_states(host, {node.management_trunk: node.bond.nics} if node.bond else {})
    return [one for name, bond in states.items() for one in _problems(node, name, bond)]


def _problems(node: Node, name: str, bond: Bond) -> Iterator[Problem]:
    command = f"cat /proc/net/bonding/{name}"
    place = f"{node.name}:{name}"  # `doctor` shows problems with the same text only once.
    members = ", ".join(bond.members)
    alive = [nic for nic, has_link in bond.members.items() if has_link]
    for nic in (nic for nic in bond.members if nic not in alive):
        yield Problem(
            node.name, f"the member {nic} of the bond {place} is down", "a link", f"{name} sees no link on {nic}",
            command, f"Check the cable and the switch port. If {nic} is not in the bond, run bootstrap.",
        )  # fmt: skip
    if node.bond and bond.mode != node.bond.mode:
        yield Problem(
            node.name,
            f"{place} has the wrong mode",
            node.bond.mode,
            bond.mode,
            command,
            bootstrap_first("Run bootstrap."),
        )
    elif bond.mode == "802.3ad" and alive and not bond.has_partner:
        yield Problem(
            node.name, f"the switch does not answer LACP on the bond {place}", "the switch as the LACP partner",
            f"the partner MAC address is {NO_PARTNER}, so only one member carries traffic", command,
            f"On the switch, put the ports of {members} into one LACP group. If the switch has no LACP, "
            f"write `bond: {{nics: [{members}], mode: active-backup}}` for {node.name}, and run bootstrap.",
        )  # fmt: skip
    elif bond.mode == "802.3ad" and bond.ports < len(alive):
        yield Problem(
            node.name, f"LACP uses {bond.ports} of the {len(alive)} working members of the bond {place}",
            f"{len(alive)} ports", f"{bond.ports} in the active aggregator", command,
            "All members must have the same speed, and their switch ports must be in the same LACP group.",
        )  # fmt: skip
