"""Find the network devices that the owner has defined, so that meshctl does not redefine them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Node
from meshctl.topology.interfaces import conventional_kind
from meshctl.topology.values import HARDWARE

from .networkd import PREFIX
from .parse import Holding
from .wanted import Device, Kind, Origin, devices

_SCRIPT = Path(__file__).with_suffix(".sh").read_bytes()
_NETPLAN = "10-netplan-"
_VIRTUAL = {str(kind): kind for kind in (Kind.BOND, Kind.VLAN, Kind.BRIDGE)}


@dataclass(frozen=True, slots=True)
class Definition:
    """The type of an existing device, its .network file if it has one, and whether netplan creates it."""

    kind: Kind
    file: str
    in_netplan: bool


async def read_definitions(node: Node, host: Host) -> dict[str, Definition]:
    """Return the definitions of the devices that meshctl uses but may not own."""
    names = [one.name for one in devices(node) if one.kind is Kind.NIC and not HARDWARE.fullmatch(one.name)]
    if _management_vlans(node):
        names += [node.management_trunk, node.management_device, *(node.bond.nics[:1] if node.bond else ())]
    if not names:
        return {}
    result = await host.query(["sh", "-s", "--", *names], stdin=_SCRIPT)
    return parse_output(host.name, result.argv, definitions, result.stdout)


@parser
def definitions(text: str) -> dict[str, Definition]:
    """Parse the output of origins.sh."""
    rows = (line.split(":") for line in text.splitlines())
    return {name: Definition(_VIRTUAL.get(kind, Kind.NIC), file, bool(by)) for name, kind, file, by in rows}


def guess_definitions(node: Node) -> dict[str, Definition]:
    """Guess the definitions from the devices' names, for `meshctl render`, which does not contact the host."""
    prefix = _NETPLAN if node.renderer == "netplan" else ""
    pinned = dict((*node.pins, *node.paths))
    return {
        name: Definition(_VIRTUAL.get(conventional_kind(name), Kind.NIC), f"{prefix}{name}.network", in_netplan=True)
        for name in (node.management_trunk, *(one.name for one in devices(node)))
        if name not in pinned
    }


def devices_with_origins(
    node: Node, renderer: str, found: Mapping[str, Definition], held: Sequence[Holding] = ()
) -> list[Device]:
    """Return the devices to render, each with the owner's definition if it has one.

    The management NIC is included if it carries VLANs. Raises RefusedError if the renderer cannot add a VLAN to it.
    """
    created = {holding.device for holding in held if holding.made}
    owned = {name: one for name, one in found.items() if one.kind is not Kind.NIC and name not in created}
    result = [
        replace(one, origin=_origin(renderer, one.name, owned.get(one.name))) if one.kind is Kind.NIC else one
        for one in devices(node)
    ]
    if not (vlans := _management_vlans(node)):
        return result
    nic = node.management_trunk
    if node.bond and renderer == "netplan":
        raise RefusedError(
            node.name,
            f"the VLAN {vlans[0]} cannot be added to {nic}, because netplan does not know meshctl's bond",
            advice=f"Set `renderer: networkd` for {node.name}. netplan keeps configuring the host's address.",
        )
    definition = found.get(nic)
    if node.bond and not definition:  # This is a preview. The program of the first member will configure the bond.
        definition = found.get(node.bond.nics[0])
    if definition and nic == node.management_nic and (bridge := found.get(node.management_device)):
        definition = replace(definition, file=bridge.file)  # The nics role applies the owner's file to the bridge.
    if not (origin := _origin(renderer, nic, definition)):
        raise RefusedError(
            node.name,
            f"the VLAN {vlans[0]} cannot be added to {nic}, because {renderer} does not configure {nic}",
            advice=f"Create the VLAN in the host's own configuration, and write `nic: {vlans[0]}` without `vlan`.",
        )
    return [Device(nic, Kind.NIC, "the VLANs on the management NIC", carries=vlans, origin=origin), *result]


def _management_vlans(node: Node) -> tuple[str, ...]:
    return tuple(one.name for one in devices(node) if one.vlan and one.vlan.under == node.management_trunk)


def _origin(renderer: str, name: str, found: Definition | None) -> Origin | None:
    """Return the definition that the renderer must extend, or None if its program has none for the device."""
    if found is None:
        return None
    if renderer == "networkd":
        return Origin(found.kind, found.file) if found.file and not found.file.startswith(PREFIX) else None
    if renderer == "netplan":
        defined = found.file.startswith(_NETPLAN) and (found.in_netplan or found.kind is Kind.NIC)
        return Origin(found.kind, found.file.removeprefix(_NETPLAN).removesuffix(".network")) if defined else None
    return Origin(found.kind, name)
