"""Check the NICs of the bond on the management NIC, and predict the interfaces that the nics role will leave."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from meshctl.contract.role import Problem
from meshctl.services.network.lan_bond import CreatedBond
from meshctl.topology import Node

from .parse import Nic


def problems(node: Node, nics: Mapping[str, Nic], owner: str | None) -> Iterator[Problem]:
    """Yield the reasons why the bond cannot be created. `owner` is the interface that has the management address."""
    if node.bond is None:
        return
    name, pinned = node.management_trunk, dict((*node.pins, *node.paths))
    for nic in node.bond.nics:
        if nic not in nics and nic not in pinned:
            yield Problem(
                node.name, f"there is no NIC {nic} for the bond {name}", nic, ", ".join(nics), "ip -br link",
                f"In `bond` of {node.name}, use the names that the NICs have on the host.", final=True,
            )  # fmt: skip
    if owner is None or owner == node.management_bridge:
        return
    if nics[owner].kind == "bridge":
        yield Problem(
            node.name, f"the management address is on {owner}, a bridge that the topology does not ask for",
            f"{node.management} on {node.management_device}", f"{node.management} on {owner}", "ip -br addr",
            f"If you have deleted the network that used {owner}, restore it. Otherwise, delete `bond` and write "
            f"`management_nic: {owner}`; meshctl then leaves the devices below the bridge as they are.", final=True,
        )  # fmt: skip
    elif name not in nics and owner != node.installed_nic:
        yield Problem(
            node.name, f"the management address is not on the first NIC of the bond {name}",
            f"{node.management} on {node.installed_nic}", f"{node.management} on {owner}", "ip -br addr",
            "List the NIC that has the address first. If the address is on a VLAN, that VLAN must have a name like "
            f"`{node.bond.nics[0]}.10`, and `management_nic` must be `{name}.10`.", final=True,
        )  # fmt: skip


def expected_nics(node: Node, nics: Mapping[str, Nic], created: CreatedBond | None) -> Mapping[str, Nic]:
    """Return the interfaces as they will be when the bond has been created or deleted, for the other checks."""
    if node.bond and node.management_trunk not in nics and node.installed_nic in nics:
        bond = _without_addresses(replace(nics[node.bond.nics[0]], name=node.management_trunk, kind="bond"))
        return _moved({**nics, bond.name: bond}, node.installed_nic, node.management_nic)
    if not node.bond and created and node.management_nic == created.installed_nic and created.management_nic in nics:
        return _moved(nics, created.management_nic, node.management_nic)
    return nics


def _moved(nics: Mapping[str, Nic], source: str, target: str) -> dict[str, Nic]:
    """Return the interfaces with the addresses of one on the other, which need not exist yet."""
    old, new = nics[source], nics.get(target, nics[source])
    with_addresses = replace(new, name=target, addresses=old.addresses, static=old.static, subnets=old.subnets)
    return {**nics, source: _without_addresses(old), target: with_addresses}


def _without_addresses(nic: Nic) -> Nic:
    return replace(nic, addresses=(), static=(), subnets=())
