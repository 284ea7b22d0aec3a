"""Compare the state of the Incus networks, OVN and the uplink with the topology, and list the problems."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.host.base import Result
from meshctl.services.incus import Resource
from meshctl.services.incus.creation import Wanted, wrong_settings
from meshctl.services.network import arp
from meshctl.topology import Node, Topology
from meshctl.topology.duties import full_hosts

from . import nb, uplink_config, wanted

Answers = Mapping[str, Result]
"""The results of one host's probes of the uplink gateway, keyed by gateway address."""


def connection(topology: Topology, host: str, config: Mapping[str, str]) -> list[Problem]:
    """Check that Incus has the right OVN northbound database addresses. Incus accepts any value without testing it."""
    key = f"{wanted.PREFIX}northbound_connection"
    expected, seen = nb.connection(topology), config.get(key, "")
    if expected == seen:
        return []
    advice = bootstrap_first(
        "Run bootstrap to correct the setting. If the setting changes again, a different program is overwriting it."
    )
    return [
        Problem(host, "Incus has the wrong OVN address", expected, seen or "unset", f"incus config get {key}", advice)
    ]


def networks(topology: Topology, host: str, seen: Mapping[str, Resource]) -> list[Problem]:
    """Check that the uplink and the overlay exist on all members and have the configured settings."""
    both = (wanted.uplink(topology), wanted.overlay(topology))
    return [problem for one in both if one for problem in network(host, one, seen.get(one.name))]


def network(host: str, network: Wanted, seen: Resource | None) -> list[Problem]:
    """Check that a network exists on all members and has the configured settings."""
    command = f"incus network show {network.name}"
    if seen is None:
        advice = bootstrap_first("Run bootstrap to create the network.")
        return [Problem(host, f"there is no network {network.name}", network.kind, "missing", command, advice)]
    if not seen.created_on(network.per_member):
        expected, found = f"Created on {_list(network.per_member)}", f"{seen.status} on {_list(seen.locations)}"
        advice = bootstrap_first(
            "Run bootstrap again to recreate a broken network, or to define it on the members that lack it."
        )
        return [Problem(host, f"network {network.name} is not ready on every member", expected, found, command, advice)]
    return wrong_settings(host, network, seen, command)


def nic(topology: Topology, host: str, devices: Mapping[str, Mapping[str, str]], name: str) -> list[Problem]:
    """Check that the default profile has a NIC with this name. A manually added NIC counts too."""
    if name in devices:
        return []
    what, seen = "the default profile has no NIC", _list(devices) or "no device"
    advice = bootstrap_first("Run bootstrap to add the NIC, or add a NIC with the expected name yourself.")
    return [Problem(host, what, f"{name} on {topology.default_network}", seen, "incus profile show default", advice)]


def router(topology: Topology, host: str, listing: Result) -> list[Problem]:
    """Check that the overlay's router is in the northbound database, and that every host can be its gateway."""
    command, found = " ".join(listing.argv), routers(listing)
    if found is None:
        seen = (listing.stderr or listing.stdout).strip()[:200] or f"exit status {listing.status}"
        advice = (
            "Check OVN and the certificates first. If both are healthy, the hosts' loopbacks cannot reach each other."
        )
        return [Problem(host, "OVN's northbound database does not answer over TLS", "a listing", seen, command, advice)]
    network = Routed(topology.incus.network, str(topology.overlay[0]), outside=bool(topology.uplink_network))
    return router_problems(topology, host, found, network, command)


@dataclass(frozen=True, slots=True)
class Routed:
    """An OVN network, identified by its router's internal address. `outside` is whether the network has an uplink."""

    name: str
    address: str
    outside: bool


def router_problems(topology: Topology, host: str, found: nb.Routers, network: Routed, command: str) -> list[Problem]:
    """Check that a network's router exists, can use every host as its gateway, and has a unique uplink address."""
    name = found.router(network.address)
    if name is None:
        return [_no_router(host, found, network, command)]
    gateways = _gateways(topology, host, found, name, command) if network.outside else []
    return [*gateways, *_rivals(host, found, name, command)]


def missing_gateways(topology: Topology, found: nb.Routers) -> frozenset[str]:
    """Return the hosts that at least one OVN router with an uplink does not list as a gateway chassis.

    A witness is returned in the opposite case, because it must not be listed.
    """
    routers = (
        found.router(address) for address in (str(topology.overlay[0]), *uplink_config.router_addresses(topology))
    )
    groups = [found.chassis(router) for router in routers if router]
    return frozenset(node.name for node in topology.nodes for group in groups if (node.name in group) == node.witness)


def routers(listing: Result) -> nb.Routers | None:
    """Parse the router listing, or return None if the command failed or its output is invalid."""
    try:
        return nb.routers(listing.stdout) if listing.ok else None
    except ValueError:
        return None


def _no_router(host: str, found: nb.Routers, network: Routed, command: str) -> Problem:
    return Problem(
        host,
        f"OVN has no router for the network {network.name}",
        f"a router port with {network.address}",
        _list(found.ports) or "no port",
        command,
        bootstrap_first("Run bootstrap, which makes Incus create the router again."),
    )


def _gateways(topology: Topology, host: str, found: nb.Routers, name: str, command: str) -> list[Problem]:
    hosts, seen = {node.name for node in full_hosts(topology)}, found.chassis(name)
    if seen == hosts:
        return []
    what = f"not every host can be the gateway of {name}"
    advice = "If the missing host is evacuated, restore it; otherwise restart incus on the missing host."
    if any(node.witness and node.name in seen for node in topology.nodes):
        what, advice = (
            f"a witness can become the gateway of {name}",
            bootstrap_first("Run bootstrap to correct the members' roles."),
        )
    return [Problem(host, what, _list(hosts), _list(seen) or "none", command, advice)]


def _rivals(host: str, found: nb.Routers, name: str, command: str) -> list[Problem]:
    """Report other OVN routers that have the same uplink address as the router `name`.

    meshctl does not delete those routers, because they may belong to a different Incus installation.
    """
    return [
        Problem(
            host,
            f"OVN's router {rival} has the same uplink address as {name}, and receives packets meant for {name}",
            f"only {name}",
            rival,
            command,
            f"Reinstalling Incus leaves its old routers behind. If no Incus uses this router, run "
            f"`ovn-nbctl --no-leader-only lr-del {rival}`",
            final=True,
        )
        for rival in sorted(found.rivals(name))
    ]


def gateways(topology: Topology, node: Node) -> list[str]:
    """Return the uplink gateway addresses that this node must probe.

    A gateway address that is assigned to one of the cluster's own hosts is skipped, because that host would not receive
    its own ARP request. The `uplink` role checks such an address.
    """
    uplink = topology.uplink
    if uplink is None or node.uplink_nic is None:
        return []
    return [str(one.ip) for one in uplink.gateways if one != uplink.gateway or not uplink.held_by_hosts]


def uplink(topology: Topology, answers: Mapping[str, Answers]) -> list[Problem]:
    """Check that the uplink's gateway answers every host, since any host may become the gateway chassis."""
    return [
        Problem(
            node.name,
            f"the uplink's gateway does not answer on {node.uplink_nic}",
            f"{'a neighbour advertisement' if ':' in address else 'an ARP reply'} from {address}",
            _unanswered(answer),
            f"tcpdump -ni {node.uplink_nic} {'icmp6' if ':' in address else 'arp'}",
            "Check the cable, and that the gateway is up and connected to the uplink network.",
        )
        for node in topology.nodes
        for address, answer in answers[node.name].items()
        if answer.status != arp.ANSWERED
    ]


def _unanswered(answer: Result) -> str:
    return "no reply" if answer.status == arp.SILENT else answer.stderr.strip() or f"exit status {answer.status}"


def _list(names: Iterable[str]) -> str:
    return ", ".join(sorted(names))
