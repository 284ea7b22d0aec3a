"""Propose an uplink for hosts whose only external network is the management LAN."""

from collections.abc import Mapping
from ipaddress import IPv4Address, IPv4Interface

from meshctl.services.network.segments import Kind

from .prefixes import free_range, networks
from .sheet import BRIDGE
from .survey import Found, Survey


def proposal(survey: Survey) -> Mapping[str, str] | None:
    """Propose an `uplink` section that uses the management LAN.

    Return None unless all hosts are on the same LAN, and one section suits them all.
    """
    addresses = [_address(host) for host in survey.hosts]
    first = survey.hosts[0].facts
    around = [one for one in networks(first.networks) if all(address and address in one for address in addresses)]
    router = next((one for one in networks([first.gateway]) if around), None)
    network = max(around, key=lambda one: one.prefixlen, default=None)
    nic = _nic(survey)
    if router is None or network is None or not router.subnet_of(network) or nic is None:
        return None
    gateway = IPv4Interface(f"{first.gateway}/{network.prefixlen}")
    free = free_range(gateway, [address for address in addresses if address])
    return {**nic, "gateway": str(gateway), "range": free} if free else None


def _address(host: Found) -> IPv4Address | None:
    """Return the IPv4 address at which the host was reached, if any."""
    return next((one.network_address for one in networks([host.facts.reached or host.address])), None)


def _nic(survey: Survey) -> Mapping[str, str] | None:
    """Return the keys that choose the uplink's interface, or None if no choice suits all hosts.

    A second NIC on the LAN is preferred. Otherwise the section names no NIC, so that each host shares its own
    management interface, whatever its name. That interface must be a bridge, or meshctl must create one, which Linux
    does not allow for Wi-Fi.
    """
    if seconds := set.intersection(*(_additional_lan_nics(survey, host) for host in survey.hosts)):
        return {"nic": min(seconds)}
    if any(host.on_wifi or not host.management for host in survey.hosts):
        return None
    bridged = [_has_management_bridge(host) for host in survey.hosts]
    if all(bridged):
        return {}
    return None if any(bridged) else {"bridge": BRIDGE}


def _has_management_bridge(host: Found) -> bool:
    return any(one.bridge and one.name == host.management for one in host.facts.stacked)


def _additional_lan_nics(survey: Survey, host: Found) -> set[str]:
    """Return the host's additional wired NICs on the management switch, even if they have a DHCP address."""
    management = survey.management()
    lans = [one for one in survey.segments if one.kind is Kind.SWITCH and management & set(one.ends)]
    nics = {end.nic for lan in lans for end in lan.ends if end.node == host.name}
    return nics - host.management_nics - host.facts.wireless
