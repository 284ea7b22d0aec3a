"""The wiring role, which checks where every cable is plugged in before any address is configured."""

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.host.base import Host
from meshctl.services.network.probing import Expected, LinkProbe, probe
from meshctl.services.parsing import parse_output
from meshctl.topology import Cable, End, Node, Topology
from meshctl.topology.segments import segments

from . import checks
from .parse import Neighbour, macs, neighbours

LINKS = ("ip", "-j", "addr", "show")
NEIGHBOURS = ("ip", "-j", "neigh", "show")


@dataclass(frozen=True, slots=True)
class NeighbourTable:
    """A host's own MAC addresses and its kernel's neighbour table."""

    macs: Mapping[str, str]
    neighbours: frozenset[Neighbour]


class Wiring(Role):
    """The role that verifies the cabling.

    The role reads the hosts' neighbour tables first. If they do not confirm every cable, it sends probe frames on all
    NICs.
    """

    name = "wiring"
    summary = "Every cable matches the topology; checked on layer 2 before any address is configured."
    needs = frozenset({"nics"})
    scope = Scope.CLUSTER

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._link_probes: dict[End, LinkProbe] | None = None

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Send probe frames from all hosts, unless their neighbour tables already confirm every cable."""
        if await self._unproven(cluster):
            many = {end for segment in segments(self.topology) if len(segment) > 2 for end in segment}  # noqa: PLR2004
            expected = {node.name: _nics(node, many) for node in self.topology.nodes}
            switched = {
                ends for cable in self.topology.cables if cable.switch or cable.shared for ends in cable.strands
            }
            self._link_probes = await probe(cluster.hosts, expected, others=True, switched=switched)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every cable connects the NICs that the topology specifies.

        If `apply` sent probe frames during this run, the check uses their results. Otherwise, it uses the hosts' kernel
        neighbour tables.
        """
        if self._link_probes is not None:
            return checks.problems(self.topology, self._link_probes)
        return [_unproven(cable) for cable in await self._unproven(cluster)]

    async def _unproven(self, cluster: Cluster) -> list[Cable]:
        """Return the cables that the kernels' neighbour tables do not confirm.

        A cable is confirmed if each end has a neighbour entry with the MAC address of the other end. A working cluster
        has these entries, because BFD and OSPF use them constantly. The kernel drops an entry within seconds if the
        neighbour stops answering. It also drops all entries of a NIC that loses its carrier.

        A bond counts as one neighbour. The links role checks the individual bond members.
        """
        known = await cluster.each(_read_neighbours)
        return [
            cable
            for cable in self.topology.cables
            if cable.strands
            and not all(_has_neighbour(known, *ends) for ends in ((cable.a, cable.b), (cable.b, cable.a)))
        ]


async def _read_neighbours(_: Node, host: Host) -> NeighbourTable:
    links, others = await asyncio.gather(host.query(LINKS), host.query(NEIGHBOURS))
    return NeighbourTable(
        parse_output(host.name, LINKS, macs, links.stdout),
        parse_output(host.name, NEIGHBOURS, neighbours, others.stdout),
    )


def _has_neighbour(known: Mapping[str, NeighbourTable], own: End, far: End) -> bool:
    mac = known[far.node].macs.get(far.nic)
    return mac is not None and Neighbour(own.nic, mac) in known[own.node].neighbours


def _nics(node: Node, many: Collection[End]) -> Expected:
    """Return the NICs to probe, each with its expected peer, or with None if no single peer is expected.

    The management and uplink NICs are included, because a mesh cable may be plugged into their networks by mistake.
    `many` contains the NICs on a shared switch. They get None, because the probe cannot know when it has detected all
    hosts on the switch.
    """
    additional = [nic for nic in (node.management_nic, node.uplink_plug) if nic]
    return {
        **dict.fromkeys(additional),
        **{plug.nic: None if End(node.name, plug.nic) in many else plug.peer for plug in node.plugs},
    }


def _unproven(cable: Cable) -> Problem:
    return Problem(
        cable.a.node, f"the cable {cable} has not been verified", "each end in the other's neighbour table",
        "at least one end has received no recent packet from the other", f"ip neigh show dev {cable.a.nic}",
        "Run bootstrap to test the cable with Ethernet frames. If you use --only, include wiring.", unproven=True,
    )  # fmt: skip
