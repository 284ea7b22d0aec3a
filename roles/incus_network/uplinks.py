"""Finish the uplink changes that Incus applies only in part.

These changes are adding an uplink to an OVN network, and changing the NIC or the address range of an uplink.
"""

import re
from collections.abc import AsyncIterator
from ipaddress import ip_address, ip_interface

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import daemon, deleted_settings, reconnection
from meshctl.services.incus.creation import Wanted
from meshctl.services.incus.database import select
from meshctl.services.incus.uplink_routes import listed

from . import wanted
from .uplink_config import ISOLATED

_EXEMPT = re.compile(r"^dnat_and_snat +(\S+) +\1(?!\S)", re.MULTILINE)
_NBCTL = ("ovn-nbctl", "--no-leader-only")

# Incus connects Open vSwitch to a NIC directly, but to a Linux bridge through a veth pair. Incus chooses the method
# only at startup. One script changes the setting and restarts Incus, so that an interrupted meshctl run cannot leave
# the new setting with the old connection.
_MOVE = r"""set -e
incus network set "$1" --target "$2" "$3"
bridge=$(ovs-vsctl --if-exists get open . external_ids:ovn-bridge-mappings | tr '",' '\n\n' | sed -n "s/^$1://p")
case $bridge in incusovn*) ;; *) exit ;; esac
ovs-vsctl --if-exists del-br "$bridge"
if [ -e "/sys/class/net/${bridge}a" ]; then ip link del "${bridge}a"; fi
systemctl restart incus"""
_SECONDS = 300.0


async def changed_nics(host: Host, cluster: Cluster, one: Wanted) -> AsyncIterator[tuple[str, str, str, str]]:
    """Yield (member, key, current NIC, configured NIC) for each member whose NIC was changed in the topology."""
    before = wanted.earlier_versions(cluster, one)
    for member, own in one.per_member.items():
        edited = [old.per_member[member] for old in before if old.per_member.get(member, own) != own]
        if edited and (entry := await deleted_settings.find(host, f"/1.0/networks/{one.name}?target={member}")):
            for key in {*own, *edited[0]}:
                if (present := entry["config"].get(key, "")) != own.get(key, ""):
                    yield member, key, present, own.get(key, "")


async def apply_edits(host: Host, cluster: Cluster) -> None:
    """Apply changed NICs to the networks, and renumber the OVN routers that are outside their uplink's new range."""
    for one in wanted.all_networks(cluster.topology):
        async for member, key, present, value in changed_nics(host, cluster, one):
            argv = ["sh", "-c", _MOVE, "sh", one.name, member, f"{key}={value}"]
            reason = f"the network {one.name!r} still uses {present or 'no NIC'}"
            async with reconnection.restarting(cluster, [member]):
                await cluster.hosts[member].run(argv, reason=reason, timeout=_SECONDS)
                await daemon.repeat_failed_qemu_check(cluster.hosts[member], _SECONDS)
        before = wanted.earlier_versions(cluster, one)
        if one.kind == "physical" and before:
            await _readdress(host, one, before)
        elif any(old.config.get("network") == ISOLATED for old in before):
            await _translate_all(cluster.host(cluster.topology.voters[0]), one)


async def _translate_all(host: Host, one: Wanted) -> None:
    """Remove the NAT exemptions that Incus creates on an isolated network and keeps when an uplink is added."""
    for number, name, subnet in await select(host, database.NAT_SUBNETS):
        if name != one.name or "/" not in subnet:
            continue
        router = f"incus-net{number}-lr"
        for address in _EXEMPT.findall((await host.query([*_NBCTL, "lr-nat-list", router])).stdout):
            if ip_address(address) in ip_interface(subnet).network:
                argv = [*_NBCTL, "--if-exists", "lr-nat-del", router, "dnat_and_snat", address]
                await host.run(argv, reason=f"{name} now has an uplink with NAT")


async def _readdress(host: Host, one: Wanted, before: list[Wanted]) -> None:
    """Unset the router addresses that are outside the uplink's new range, so that Incus assigns new addresses.

    An address that was set manually outside the earlier range is kept, as long as it is in the uplink's subnet.
    """
    for project, name, uplink, key, address in await select(host, database.ROUTERS):
        fits = _in_subnet(one, address) and (_in_range(one, address) or not any(_in_range(o, address) for o in before))
        if uplink == one.name and not fits:
            argv = ["incus", "network", "unset", "--project", project, name, key]
            reason = f"the router address {address} is outside the range of {uplink}"
            await host.run(argv, reason=reason, timeout=incusapi.CHANGE)


def _in_subnet(uplink: Wanted, address: str) -> bool:
    gateway = uplink.config.get(f"ipv{ip_address(address).version}.gateway")
    return gateway is not None and ip_address(address) in ip_interface(gateway).network


def _in_range(uplink: Wanted, address: str) -> bool:
    """Return whether the address is in the uplink's OVN range. Without a range, any address is allowed."""
    ranges = listed(uplink.config.get(f"ipv{ip_address(address).version}.ovn.ranges", ""))
    ends = ([int(ip_address(end)) for end in one.split("-")] for one in ranges)
    return not ranges or any(first <= int(ip_address(address)) <= last for first, last in ends)
