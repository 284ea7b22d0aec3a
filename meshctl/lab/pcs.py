"""Plan the hosts of a lab as PCs that Debian's installer has just set up, in a LAN with a home router."""

from dataclasses import replace
from ipaddress import IPv4Interface
from typing import TYPE_CHECKING

from meshctl.lab import dhcp, plan
from meshctl.lab.errors import LabError
from meshctl.lab.plan import HostPlan, LabPlan, PcPlan
from meshctl.lab.releases import NEWEST, RELEASES

if TYPE_CHECKING:
    from meshctl.topology import Topology

# The installer's netcfg writes these two files. It adds the line for IPv6 if the router advertises a prefix.
_INTERFACES = """\
source /etc/network/interfaces.d/*

# The loopback network interface
auto lo
iface lo inet loopback

# The primary network interface
allow-hotplug {nic}
iface {nic} inet dhcp
# This is an autoconfigured IPv6 interface
iface {nic} inet6 auto
"""
_HOSTS = """\
127.0.0.1\tlocalhost
127.0.1.1\t{name}.lan\t{name}

::1     localhost ip6-localhost ip6-loopback
ff02::1 ip6-allnodes
ff02::2 ip6-allrouters
"""

# The installer adds sudo only if it creates an administrator instead of setting a password for root.
_SUDO = (
    "etc/systemd/system/ssh.service.d/50-lab.conf",
    "[Service]\nExecStartPre=sh -c 'command -v sudo || dpkg --install /srv/repo/sudo_*.deb'\n",
)
_ADVERTISEMENTS = (
    "etc/systemd/network/10-management.network.d/ipv6.conf",
    "[Network]\nIPv6SendRA=yes\n[IPv6Prefix]\nPrefix=2001:db8:ffff::/64\nAssign=yes\n",
)
_NETWORKD = ("etc/systemd/system/multi-user.target.d/50-lab.conf", "[Unit]\nWants=systemd-networkd.service\n")

# The router names itself as the name server, so it must answer. Without a server, its kernel would refuse each query
# with an ICMP message. Those are rate-limited, and a lookup that follows another one would wait for its timeout.
_DNSMASQ = """\
[Service]
ExecStartPre=sh -c 'command -v dnsmasq || (apt-get update && apt-get -y --no-install-recommends install dnsmasq-base)'
ExecStart=/usr/sbin/dnsmasq --keep-in-foreground --no-resolv --no-hosts --address=/#/
"""
_NAME_SERVER = (
    ("etc/systemd/system/lab-name-server.service", _DNSMASQ),
    ("etc/systemd/system/multi-user.target.d/51-lab.conf", "[Unit]\nWants=lab-name-server.service\n"),
)


def check(topology: "Topology", releases: dict[str, str]) -> None:
    """Raise LabError unless the topology's hosts can be PCs. `releases` has the release of every host."""
    for node in topology.nodes:
        if RELEASES[releases[node.name]].codename != NEWEST:
            obstacle = f"it would run {RELEASES[releases[node.name]].title}, and PCs run {RELEASES[NEWEST].title}"
        elif node.management_address and node.management_address.version != 4:  # noqa: PLR2004
            obstacle = "its management address is an IPv6 address, and PCs get theirs from DHCP for IPv4"
        elif plan.is_bridged(node):
            obstacle = f"its address must be on the bridge {node.management_nic}, which the installer does not create"
        else:
            continue
        raise LabError(f"{node.name} cannot be a newly installed PC: {obstacle}", advice="Omit --pc.")


def with_pcs(lab: LabPlan, topology: "Topology", pc: PcPlan) -> LabPlan:
    """Return the plan with PCs as hosts, and with a router that reserves their addresses.

    The DHCP server and the controller exchange their addresses. The server thereby becomes the LAN's gateway, which a
    power loss takes away without affecting the controller.
    """
    hosts = tuple(_as_pc(lab, host, pc) for host in lab.hosts if host.name != dhcp.NAME)
    gateway = IPv4Interface(lab.controller)
    server = plan.dhcp_server(topology, lab.name, gateway, hosts)
    leases = {host.nic(host.management_nic).mac: host.management.split("/")[0] for host in hosts}
    files = (*server.files, dhcp.reservations(leases, pc.lease_seconds), _ADVERTISEMENTS, _NETWORKD, *_NAME_SERVER)
    router = replace(server, management=lab.controller, files=files)
    return replace(lab, controller=server.management, hosts=(*hosts, router))


def _as_pc(lab: LabPlan, host: HostPlan, pc: PcPlan) -> HostPlan:
    files = [
        ("etc/network/interfaces", _INTERFACES.format(nic=host.management_nic)),
        ("etc/hostname", f"{host.name}\n"),
        ("etc/hosts", _HOSTS.format(name=host.name)),
    ]
    if lab.ssh_user != "root":
        files.append(_SUDO)
    return replace(host, pc=pc, files=(*host.files, *files))
