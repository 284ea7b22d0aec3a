"""Derive a host's management network from the topology, and render it for systemd-networkd and cloud-init."""

from dataclasses import dataclass
from typing import Any

from meshctl.errors import UsageError
from meshctl.topology import Node, Topology

_MATCH = "[Match]\nPermanentMACAddress=@MAC@\n"
"""The installer replaces @MAC@ with the address of the NIC that it has selected."""


@dataclass(frozen=True, slots=True)
class Management:
    """The management interface of a host. `address` and `gateway` are empty with DHCP."""

    interface: str
    nic: str
    """The name of the physical NIC, or "" if the interface is a bridge, whose port keeps its name."""
    vlan: int | None = None
    address: str = ""
    gateway: str = ""
    dns: tuple[str, ...] = ()


def management(topology: Topology, node: Node) -> Management:
    """Return a node's management interface. Raises UsageError if the topology does not determine it."""
    name, address, dns = node.installed_nic, node.management_address, tuple(map(str, node.install.dns))
    if name.startswith("bond"):
        advice = f"List its NICs as `bond` for {node.name}. The installer then uses the first, until `bootstrap` runs."
        raise UsageError(f"{node.name}: the installer cannot create the bond of {name}", advice=advice)
    parent, _, tag = name.rpartition(".")
    nic, vlan = (parent, int(tag)) if parent and tag.isdigit() else (name, None)
    if not vlan and (node.lan_bridge == name or name.startswith(("br", "vmbr"))):
        nic = ""
    if address is None or node.install.dhcp:
        return Management(name, nic, vlan, dns=dns)
    uplink = topology.uplink.gateways if topology.uplink else ()
    for gateway in (node.install.gateway,) if node.install.gateway else uplink:
        if address in gateway.network and address != gateway.ip:
            router = str(gateway.ip)
            return Management(name, nic, vlan, f"{address}/{gateway.network.prefixlen}", router, dns or (router,))
    raise UsageError(
        f"{node.name}: no router is configured in the subnet of {address}",
        advice="Add the router and the prefix length to the topology, like `install: {gateway: 192.168.1.1/24}`. If "
        "your DHCP server reserves the address for this host, add `install: {dhcp: true}`.",
    )


def networkd_files(network: Management) -> dict[str, str]:
    """Return the configuration of systemd-networkd by relative path."""
    name, stem = network.interface, "etc/systemd/network/50-management"
    dns = "".join(f"DNS={server}\n" for server in network.dns)
    static = f"Address={network.address}\nGateway={network.gateway}\n"
    addressing = static if network.address else "DHCP=yes\n\n[DHCPv4]\nClientIdentifier=mac\n"
    match = _MATCH if network.nic == name else f"[Match]\nName={name}\n"
    files = {f"{stem}.network": f"{match}\n[Network]\n{dns}{addressing}"}
    if network.vlan:
        files[f"{stem}.netdev"] = f"[NetDev]\nName={name}\nKind=vlan\n\n[VLAN]\nId={network.vlan}\n"
        files[f"{stem}-port.network"] = f"{_MATCH}\n[Network]\nVLAN={name}\nLinkLocalAddressing=no\n"
    if network.nic:
        # This directory is not copied to the initramfs, where another NIC may still have a name such as eth0.
        files["usr/local/lib/systemd/network/50-management.link"] = f"{_MATCH}\n[Link]\nName={network.nic}\n"
    else:
        files[f"{stem}.netdev"] = f"[NetDev]\nName={name}\nKind=bridge\nMACAddress=@MAC@\n"
        files[f"{stem}-port.network"] = f"{_MATCH}\n[Network]\nBridge={name}\n"
    return files


def cloud_network(network: Management, mac: str) -> dict[str, Any]:
    """Return the network configuration in cloud-init's format version 2."""
    addressing: dict[str, Any] = {"dhcp4": True}
    if network.address:
        everywhere = "::/0" if ":" in network.gateway else "0.0.0.0/0"
        addressing = {"addresses": [network.address], "routes": [{"to": everywhere, "via": network.gateway}]}
    if network.dns:
        addressing["nameservers"] = {"addresses": list(network.dns)}
    nic = network.nic or "port0"
    config: dict[str, Any] = {"version": 2, "ethernets": {nic: {"match": {"macaddress": mac}, "set-name": nic}}}
    if network.vlan:
        config["vlans"] = {network.interface: {"id": network.vlan, "link": nic, **addressing}}
    elif network.nic:
        config["ethernets"][nic] |= addressing
    else:
        config["bridges"] = {network.interface: {"interfaces": [nic], "macaddress": mac, **addressing}}
    return config
