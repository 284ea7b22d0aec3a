"""Follow an uplink to another NIC or another range of addresses. Incus does neither for the networks behind it."""

from collections.abc import AsyncIterator
from ipaddress import ip_address, ip_interface

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services import withdrawn
from meshctl.services.incus import Wanted
from meshctl.services.incus_database import select
from meshctl.services.uplink_routes import listed

from . import wanted

_ROUTERS = """SELECT p.name, n.name, u.value, a.key, a.value FROM networks n JOIN projects p ON p.id = n.project_id
JOIN networks_config u ON u.network_id = n.id AND u.key = 'network'
JOIN networks_config a ON a.network_id = n.id AND a.key LIKE 'volatile.network.%.address'"""

# Incus connects Open vSwitch to a NIC directly and to a Linux bridge by a veth pair, and chooses only when it starts.
# One command does all of it, so that an interrupted run cannot leave the new setting with the old connection.
_MOVE = r"""set -e
incus network set "$1" --target "$2" "$3"
bridge=$(ovs-vsctl --if-exists get open . external_ids:ovn-bridge-mappings | tr '",' '\n\n' | sed -n "s/^$1://p")
case $bridge in incusovn*) ;; *) exit ;; esac
ovs-vsctl --if-exists del-br "$bridge"
if [ -e "/sys/class/net/${bridge}a" ]; then ip link del "${bridge}a"; fi
systemctl restart incus"""
_SECONDS = 300.0


async def other_nics(host: Host, cluster: Cluster, one: Wanted) -> AsyncIterator[tuple[str, str, str, str]]:
    """Yield member, key, present and wanted value wherever the network's NIC was edited."""
    before = wanted.earlier_versions(cluster, one)
    for member, own in one.per_member.items():
        edited = [old.per_member[member] for old in before if old.per_member.get(member, own) != own]
        if edited and (entry := await withdrawn.find(host, f"/1.0/networks/{one.name}?target={member}")):
            for key in {*own, *edited[0]}:
                if (present := entry["config"].get(key, "")) != own.get(key, ""):
                    yield member, key, present, own.get(key, "")


async def follow(host: Host, cluster: Cluster) -> None:
    """Change the members' NICs, and let Incus choose another address for each router outside the range."""
    for one in wanted.all_networks(cluster.topology):
        async for member, key, present, value in other_nics(host, cluster, one):
            argv = ["sh", "-c", _MOVE, "sh", one.name, member, f"{key}={value}"]
            await cluster.hosts[member].run(argv, reason=f"{one.name} is on {present or 'no NIC'}", timeout=_SECONDS)
        if one.kind == "physical" and (before := wanted.earlier_versions(cluster, one)):
            await _readdress(host, one, before)


async def _readdress(host: Host, one: Wanted, before: list[Wanted]) -> None:
    """An address that the owner chose outside the earlier range stays, as long as it is in the subnet."""
    for project, name, uplink, key, address in await select(host, _ROUTERS):
        fits = _in_subnet(one, address) and (_in_range(one, address) or not any(_in_range(o, address) for o in before))
        if uplink == one.name and not fits:
            argv = ["incus", "network", "unset", "--project", project, name, key]
            reason = f"its router's address {address} is outside the range of {uplink}"
            await host.run(argv, reason=reason, timeout=incusapi.CHANGE)


def _in_subnet(uplink: Wanted, address: str) -> bool:
    gateway = uplink.config.get(f"ipv{ip_address(address).version}.gateway")
    return gateway is not None and ip_address(address) in ip_interface(gateway).network


def _in_range(uplink: Wanted, address: str) -> bool:
    """Without a range, Incus may choose any address."""
    ranges = listed(uplink.config.get(f"ipv{ip_address(address).version}.ovn.ranges", ""))
    ends = ([int(ip_address(end)) for end in one.split("-")] for one in ranges)
    return not ranges or any(first <= int(ip_address(address)) <= last for first, last in ends)
