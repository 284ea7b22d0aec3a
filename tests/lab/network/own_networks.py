"""Give hosts the network configuration that an installer writes."""

from tests.lab.conftest import Lab

INTERFACES = """\
source /etc/network/interfaces.d/*

auto lo
iface lo inet loopback

auto eth0
iface eth0 inet static
    address {address}
"""
NETPLAN = """\
network:
  version: 2
  ethernets:
    eth0:
      addresses: [{address}]
"""
OWN = {
    "node1": ("ifupdown", "/etc/network/interfaces", INTERFACES),
    "node2": ("netplan.io", "/etc/netplan/50-cloud-init.yaml", NETPLAN),
    "node3": ("ifupdown2", "/etc/network/interfaces", INTERFACES),
}
"""The package, and what an installer would have written: for Debian, for Ubuntu, for Proxmox VE."""

INSTALL = """\
set -e
apt-get -q update
DEBIAN_FRONTEND=noninteractive apt-get -qy --no-install-recommends install $1 </dev/null
umask 077
cat >$2
rm /etc/systemd/network/10-management.network
[ $1 = netplan.io ] || systemctl disable systemd-networkd.service systemd-networkd.socket
"""
ADDRESSES = "ip -4 -o addr show | awk '{ print $2, $4 }' | sort"
LINKS_AND_ROUTES = """ip -o link show | awk '{ sub(/@.*/, "", $2); print $2, $3, $5 }' | sort
ip -4 -o addr | awk '{ print $2, $4 }' | sort; ip -4 route"""


def reboot(lab: Lab, *nodes: str) -> None:
    for node in nodes:
        lab.ok("lab", "power-off", lab.topology, node)
        lab.ok("lab", "power-on", lab.topology, node)


def install_own_networks(lab: Lab, *nodes: str) -> None:
    """Let the programs in `OWN` configure the management NICs of these hosts, and reboot them."""
    for node in nodes:
        package, path, text = OWN[node]
        address = lab.ssh(node, "ip -4 -o addr show eth0 | awk '{ print $4 }'").strip()
        lab.ssh(node, "sh", "-c", f"'{INSTALL}'", "sh", package, path, given=text.format(address=address))
    reboot(lab, *nodes)


def replug(nic: str) -> str:
    """Return a script that takes a NIC from the host for two seconds. It returns down and without addresses."""
    return (
        f"set -e; ip netns add away; ip link set {nic} netns away; sleep 2; "
        f"ip -n away link set {nic} netns 1; ip netns del away"
    )
