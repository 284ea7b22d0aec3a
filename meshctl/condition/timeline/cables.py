"""Combine the messages of both ends of each cable into outages."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from meshctl.topology import Node, Topology
from meshctl.topology.cabling import Cable

from .events import Event
from .messages import Message, of_kind

SIMULTANEOUS = 10
"""The number of seconds within which hosts notice the same failure."""

_LAST_MOMENT = 2
_ADJACENCY_LOSSES = ("interface-down", "adjacency-down")
_LOSSES = ("interface-disabled", "carrier-down", *_ADJACENCY_LOSSES)


@dataclass(eq=False, slots=True)
class Outage:
    """A period in which a cable carried no traffic."""

    cable: Cable
    start: float
    reports: list[Message] = field(default_factory=list)
    recovery: Message | None = None

    @property
    def end(self) -> float:
        """The time of the recovery, or infinity."""
        return self.recovery.at if self.recovery else math.inf

    @property
    def hosts(self) -> tuple[str, str]:
        """The hosts at the cable's ends."""
        return self.cable.a.node, self.cable.b.node

    @property
    def first_reports(self) -> list[Message]:
        """The messages that were logged when the outage began."""
        return [one for one in self.reports if one.at - self.start < SIMULTANEOUS]


def without_final_losses(messages: Sequence[Message]) -> list[Message]:
    """Drop the link failures that a host logged in the last moment of a boot, which are part of its going down."""
    ends = of_kind(messages, "boot-ended")

    def is_final(message: Message) -> bool:
        return any(end.host == message.host and abs(end.at - message.at) < _LAST_MOMENT for end in ends)

    return [one for one in messages if one.rule.kind not in _LOSSES or not is_final(one)]


def find_outages(topology: Topology, messages: Sequence[Message]) -> list[Outage]:
    """Return the outages of all cables, oldest first. If an adjacency was lost, only a new one ends the outage."""
    current: dict[int, Outage] = {}
    outages = []
    for message in of_kind(messages, *_LOSSES, "carrier-up", "adjacency-up"):
        kind = message.rule.kind
        for index in _cables_of(topology, message):
            if kind in _LOSSES:
                if index not in current:
                    current[index] = Outage(topology.cables[index], message.at)
                    outages.append(current[index])
                current[index].reports.append(message)
            elif index in current and (
                kind == "adjacency-up" or not of_kind(current[index].reports, *_ADJACENCY_LOSSES)
            ):
                current.pop(index).recovery = message
    return outages


def _cables_of(topology: Topology, message: Message) -> list[int]:
    """Return the cables that a message is about. On a switch, one NIC serves the connections to all peers."""
    node, nic, peer = topology.node(message.host), message.fields["nic"], message.fields.get("peer")
    ports = [port for port in node.ports if nic in (node.lan_interfaces if port.in_lan else (port.nic, port.under))]
    if peer and len(ports) > 1:
        ports = [port for port in ports if peer in {port.peer, str(topology.node(port.peer).router_id)}]
    return [port.cable for port in ports]


def outage_events(topology: Topology, outage: Outage) -> Iterator[Event]:
    """Yield the failure of a cable, the reaction of the routing protocol, and the recovery."""
    kind, what = _failure(outage.first_reports)
    name = f"{'connection' if outage.cable.shared else 'cable'} {outage.cable}"
    failure = Event(outage.start, kind, f"The {name} {what}", outage.hosts, until=outage.end)
    failure.depends = (*(f"links:{host}" for host in outage.hosts), "network-run")
    failure.evidence = [one.evidence for one in outage.first_reports]
    # A run tests and configures a cable before it has an adjacency. Static routing never has one.
    unused = topology.routing.protocol != "static" and not of_kind(outage.reports, *_ADJACENCY_LOSSES)
    failure.deliberate = unused or bool(of_kind(outage.first_reports, "interface-disabled"))
    yield failure
    for lost in of_kind(outage.reports, *_ADJACENCY_LOSSES)[:1]:
        protocol = "OSPF" if "AdjChg" in lost.evidence else "OpenFabric"
        text = f"{protocol} withdrew the routes over {outage.cable}"
        yield Event(lost.at, "detail", text, evidence=[lost.evidence], cause=failure)
    if outage.recovery:
        yield Event(outage.end, "recovery", f"The {name} came back", evidence=[outage.recovery.evidence], cause=failure)


def _failure(reports: Sequence[Message]) -> tuple[str, str]:
    if disabled := of_kind(reports, "interface-disabled"):
        return "cable-cut", f"was disabled on {disabled[0].host}"
    if of_kind(reports, "carrier-down"):
        return "cable-cut", "lost its carrier"
    if of_kind(reports, "interface-down"):
        return "cable-cut", "lost its carrier or was disabled"
    return "cable-silent", "stopped passing packets, with no logged loss of carrier"


def nic_events(topology: Topology, messages: Sequence[Message]) -> Iterator[Event]:
    """Yield the changes of carrier on uplinks, management NICs and the members of bonds."""
    for message in of_kind(messages, "carrier-down", "carrier-up"):
        if found := _nic_purpose(topology.node(message.host), message.fields["nic"]):
            name, state, hosts = found
            if message.rule.kind == "carrier-up":
                yield Event(message.at, "recovery", f"{name} came back", hosts, state, evidence=[message.evidence])
            else:
                # Incus takes the uplink down when it evacuates a member or shuts down.
                more = ("run", f"incus:{message.host}") if state.startswith("uplink:") else ("network-run",)
                depends, text = (*(f"links:{host}" for host in hosts), *more), f"{name} lost its carrier"
                yield Event(message.at, "nic-down", text, hosts, state, depends, (state,), evidence=[message.evidence])


def _nic_purpose(node: Node, nic: str) -> tuple[str, str, tuple[str, ...]] | None:
    """Return a NIC's description, the name of its state and the hosts that it connects, if the cluster uses it."""
    for plug in (plug for port in node.ports for plug in port.members if plug.nic == nic):
        ends = " <-> ".join(sorted((f"{node.name}:{nic}", str(plug.peer))))
        return f"The bond member {ends}", ends, (node.name, plug.peer.node)
    if nic == node.uplink_plug:
        return f"The uplink of {node.name}", f"uplink:{node.name}", (node.name,)
    if nic == node.management_trunk:
        return f"The management NIC of {node.name}", f"management:{node.name}", (node.name,)
    return None
