"""A topology with a bond on the management NIC, and fake hosts before and after its creation."""

import json
from pathlib import Path

from meshctl.host.fake import FakeHost
from meshctl.roles.nics import lan
from meshctl.services.network import bonds, lan_bond
from meshctl.topology import loads
from meshctl.topology.document import LanBond

ADDRESS, MAC = "192.0.2.11", "02:00:00:00:00:01"
BOND = "management_nic: bond0, bond: [eno1, eno2]"
VLAN_BOND = "management_nic: bond0.10, bond: [eno1, eno2]"
BACKUP_BOND = "management_nic: bond0, bond: {nics: [eno1, eno2], mode: active-backup}"
LAN_NETWORK = "incus: {networks: {home: {type: lan, gateway: 192.0.2.1/24}}}"
NETWORKD = "networkd /run/systemd/network/10-netplan-eno1.network\nclient ffaabbccdd0002\nmatch PermanentMACAddress\n"


def topology_with(node, rest=""):
    nodes = f"nodes: {{node1: {{address: {ADDRESS}, {node}}}}}"
    return loads(f"cluster: home\n{nodes}\nmesh: {{loopbacks: 10.50.1.0/24}}\n{rest}", Path("my.yaml"))


def link(name, *, address="", master=None, kind=None, on=None, mode="802.3ad"):
    """Return an interface as `ip -j -d addr show` prints it."""
    addresses = [{"scope": "global", "local": address, "prefixlen": 24}] if address else []
    details = {"info_kind": kind, "info_data": {"mode": mode}} if kind else None
    optional = {"master": master, "link": on, "linkinfo": details}
    entry = {"ifname": name, "mtu": 1500, "address": MAC, "addr_info": addresses}
    return entry | {key: value for key, value in optional.items() if value}


MEMBERS = [link("eno1", master="bond0"), link("eno2", master="bond0")]
PLAIN = [link("eno1", address=ADDRESS), link("eno2")]
PLAIN_VLAN = [link("eno1"), link("eno2"), link("eno1.10", kind="vlan", on="eno1", address=ADDRESS)]
BRIDGED = [link("eno1", master="br-lan"), link("eno2"), link("br-lan", kind="bridge", address=ADDRESS)]
BONDED = [*MEMBERS, link("bond0", kind="bond", address=ADDRESS)]
BONDED_VLAN = [*MEMBERS, link("bond0", kind="bond"), link("bond0.10", kind="vlan", on="bond0", address=ADDRESS)]
BONDED_AND_BRIDGED = [*MEMBERS, link("bond0", kind="bond", master="br-lan"), BRIDGED[-1]]


def created_bond(management_nic="bond0"):
    settings = LanBond(nics=("eno1", "eno2"))
    return lan_bond.CreatedBond(management_nic, MAC, 1500, settings.nics, bonds.bond_options(settings))


def host_with(links, *, keeper="ifupdown\n", partner=bonds.NO_PARTNER):
    """Return a host with these interfaces. meshctl has created any `bond0` and `br-lan` among them."""
    names = [one["ifname"] for one in links]
    host = FakeHost("node1").on(" ".join(lan.LINKS), json.dumps(links)).on("ip -j addr show", "[]").on("sh -c ls *")
    host.on("cat -- *pending", status=1).on("sh -c * keeper *", keeper).on("sh * detach *")
    host.on("sh -c sed * names *", "br-lan eno1\n" if "br-lan" in names else "")
    host.on("sh -c * bonds *", f"bond0/bonding/mode:802.3ad 4\nbond0/bonding/ad_partner_mac:{partner}\n")
    files = [lan.HOOK] if {"bond0", "br-lan"} & set(names) else []
    if "bond0" in names:
        host.files[lan_bond.RECORD] = lan_bond.record_file(created_bond("bond0.10" if "bond0.10" in names else "bond0"))
        files.append(lan_bond.RECORD)
    return host.on("sh -c for pattern;*", "\n".join(files))
