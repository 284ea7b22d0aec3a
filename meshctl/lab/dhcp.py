"""Configure the machine that serves DHCP in the lab's LAN, as a home router would."""

from collections.abc import Callable, Mapping
from ipaddress import IPv4Address, IPv4Interface
from itertools import groupby, islice

NAME = "lan-dhcp"

_SERVER = """\
[Network]
DHCPServer=yes
[DHCPServer]
PoolOffset={offset}
PoolSize={size}
Router={router}
DNS={router}
"""
_UNUSED = ("frr", "ovn-central", "ovn-host", "openvswitch-switch", "incus-startup", "chrony", "ceph-crash")
_MOST_ADDRESSES = 200


def files(router: IPv4Interface, reserved: Callable[[IPv4Address], bool]) -> tuple[tuple[str, str], ...]:
    """Return the server's files. Its pool is the longest run of free addresses at the start of the subnet."""
    candidates = islice(router.network.hosts(), _MOST_ADDRESSES)
    pool = max((list(run) for taken, run in groupby(candidates, reserved) if not taken), key=len, default=[])
    masked = tuple((f"etc/systemd/system/{unit}.service", "") for unit in _UNUSED)
    if not pool:
        return masked
    server = _SERVER.format(offset=int(pool[0]) - int(router.network[0]), size=len(pool), router=router.ip)
    return (("etc/systemd/network/10-management.network.d/dhcp.conf", server), *masked)


def reservations(addresses: Mapping[str, str], lease_seconds: int) -> tuple[str, str]:
    """Return the server's file that sets the lease time, and reserves an address for each MAC address."""
    lines = ["[DHCPServer]", f"DefaultLeaseTimeSec={lease_seconds}", f"MaxLeaseTimeSec={lease_seconds}"]
    for mac, address in addresses.items():
        lines += ["[DHCPServerStaticLease]", f"MACAddress={mac}", f"Address={address}"]
    return "etc/systemd/network/10-management.network.d/reservations.conf", "\n".join(lines) + "\n"
