"""Lint rules for the services that instances publish: forwards, load balancers and anycast addresses."""

from collections.abc import Iterator

from meshctl.topology import instance_resources as resources
from meshctl.topology.instances import Entry, InstanceNic, entries
from meshctl.topology.lint.networks import NETWORKS
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.networks import HEALTH_CHECK

_BALANCER_KEYS = (
    HEALTH_CHECK,
    *(f"{HEALTH_CHECK}.{key}" for key in ("interval", "timeout", "failure_count", "success_count")),
)


@rule(Severity.ERROR)
def backend_names(topology: Topology) -> Iterator[Hit]:
    """Check that each instance that a forward or a load balancer names has a fixed address in that network.

    OVN sends the traffic to an address, which must not change.
    """
    known = {str(entry) for entry in entries(topology.incus.instances)}
    for name, network in topology.incus.networks.items():
        for key, listeners in (("forwards", network.forwards), ("load_balancers", network.load_balancers)):
            for listen, section in listeners.items():
                where, option = (*NETWORKS, name, key, str(listen)), "address6" if ":" in str(listen) else "address"
                for guest in dict.fromkeys(guest for port in section.ports for guest in port.guests):
                    if guest in known:
                        yield where, f"{guest} has no fixed address in {name}; set `{option}` on its interface there"
                    else:
                        yield where, f"there is no instance {guest}; known: {', '.join(sorted(known)) or 'none'}"


@rule(Severity.ERROR)
def balancer_options(topology: Topology) -> Iterator[Hit]:
    """Check that Incus knows each option of a load balancer.

    Incus would reject a misspelt option only late in the bootstrap.
    """
    for name, network in topology.incus.networks.items():
        for listen, section in network.load_balancers.items():
            for key in (key for key in section.config if key not in _BALANCER_KEYS and not key.startswith("user.")):
                where = (*NETWORKS, name, "load_balancers", str(listen), "config", key)
                yield where, f"a load balancer has no option {key}; use one of {', '.join(_BALANCER_KEYS)}"


@rule(Severity.ERROR)
def instance_anycast(topology: Topology) -> Iterator[Hit]:
    """Check that BGP announces each anycast address, and that its instances are in different OVN networks.

    When an instance stops, Incus deletes the first route to the address from its network, which may be another's.
    """
    users: dict[tuple[str, object], Entry] = {}
    for entry in entries(topology.incus.instances):
        for name, nic in entry.section.networks.items():
            where = ("incus", "instances", entry.key, "networks", name, "anycast")
            yield from ((where, fault) for fault in _anycast_faults(topology, entry, nic))
            for address in nic.anycast:
                if (other := users.setdefault((nic.network, address), entry)) is not entry:
                    yield where, f"{other} has {address} in {nic.network} too; give each instance its own OVN network"


def _anycast_faults(topology: Topology, entry: Entry, nic: InstanceNic) -> Iterator[str]:
    announced = topology.uplink.bgp.announce if topology.uplink and topology.uplink.bgp else ()
    section = topology.incus.networks.get(nic.network)
    has_other_uplink = section is not None and section.uplink not in {None, topology.uplink_network}
    if nic.anycast and (has_other_uplink or resources.network_type(topology, entry, nic.network) != "ovn"):
        yield f"an anycast address needs an OVN network on the cluster's uplink, and {nic.network} is none"
    for address in nic.anycast:
        if not any(address in prefix for prefix in announced):
            yield f"{address} is in no prefix of `uplink.bgp.announce`, so no router would learn it"
