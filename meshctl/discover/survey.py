"""Collect facts from all hosts, probe the cabling between them, and interpret the results."""

import asyncio
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.disks import LOOK
from meshctl.services.network.management import REACHED
from meshctl.services.network.probing import LinkProbe, probe
from meshctl.services.network.segments import Kind, Segment, segments
from meshctl.services.parsing import parse_output
from meshctl.topology import End

from .disks import drawback, unfit
from .parse import FoundDisk, HostFacts, Nic, host_facts

SCRIPT = REACHED + LOOK + Path(__file__).with_name("facts.sh").read_bytes()

_NODE_NAME = re.compile(r"[A-Za-z]([A-Za-z0-9-]{0,38}[A-Za-z0-9])?")
_GENERIC_HOSTNAMES = {"localhost", "debian", "ubuntu", "host", "server"}
_FACTS_TIMEOUT = 60.0
_PROXMOX = (
    "runs Proxmox VE, and bootstrap will refuse it: Debian's Ceph and QEMU would replace the Proxmox packages, "
    "and its guests would be lost"
)


@dataclass(frozen=True, slots=True)
class Found:
    """A discovered host, with its node name, its address or DNS name, and its facts."""

    name: str
    address: str
    facts: HostFacts

    @property
    def management(self) -> str:
        """The NIC, bridge, bond or VLAN through which the host was reached, or "" if it is unknown."""
        ours = {self.address, self.facts.reached}
        owners = [(one.name, one.addresses) for one in self.facts.nics]
        owners += [(one.name, one.addresses) for one in self.facts.stacked]
        return next((name for name, addresses in owners if ours & set(addresses)), "")

    @property
    def management_nics(self) -> frozenset[str]:
        """The physical NICs that carry the management address. Mesh cables must not use these NICs."""
        stacked = (one.nics for one in self.facts.stacked if one.name == self.management)
        return next(stacked, frozenset({self.management} - {""}))

    @property
    def usable(self) -> list[FoundDisk]:
        """The disks that are proposed as OSDs."""
        return [disk for disk in self.facts.disks if not self.why_not_proposed(disk)]

    @property
    def on_wifi(self) -> bool:
        """Whether the host was reached through a Wi-Fi NIC."""
        return bool(self.management_nics & self.facts.wireless)

    def why_not_proposed(self, disk: FoundDisk) -> str:
        """Return the reason why a disk is not proposed as an OSD, or "" if it is."""
        return unfit(disk) or drawback(disk, self.facts.disks)

    def oddities(self) -> Iterator[str]:
        """Yield a warning for each part of the host that is unsuitable for a cluster."""
        if self.facts.proxmox:
            yield f"{self.name} {_PROXMOX}"
        if self.on_wifi:
            yield f"{self.name} is reached by Wi-Fi ({self.management}), which instances cannot share; use a LAN cable"
        for disk in self.facts.disks:
            if not unfit(disk) and (reason := drawback(disk, self.facts.disks)):
                yield f"{self.name}: the empty disk {disk.stable} is {reason}; to use it anyway, list it under `disks`"


@dataclass(frozen=True, slots=True)
class Survey:
    """The discovered hosts, the probe results of their NICs, and the network segments that connect them."""

    hosts: tuple[Found, ...]
    probes: Mapping[End, LinkProbe]
    segments: tuple[Segment, ...]

    def nic(self, end: End) -> Nic | None:
        """Return the NIC at a cable end, or None if the NIC does not belong to a discovered host."""
        facts = next((host.facts for host in self.hosts if host.name == end.node), None)
        return next((nic for nic in facts.nics if nic.name == end.nic), None) if facts else None

    def cables(self) -> list[Segment]:
        """Return the direct connections that can be mesh cables, in host order and without management NICs."""
        order = [host.name for host in self.hosts]
        management = self.management()
        found = [one for one in self.segments if one.kind is Kind.CABLE and not management & set(one.ends)]
        return sorted(found, key=lambda one: [(order.index(end.node), end.nic) for end in one.ends])

    def management(self) -> frozenset[End]:
        """Return the management NICs of all hosts."""
        return frozenset(End(host.name, nic) for host in self.hosts for nic in host.management_nics)

    def uplink(self) -> str | None:
        """Return the name of the NIC that is probably the uplink, or None.

        Such a NIC has the same name on all hosts and is connected to a switch other than the management switch.
        """
        for segment in self.segments:
            names = {end.nic for end in segment.ends}
            apart = not self.management() & set(segment.ends)
            if segment.kind is Kind.SWITCH and len(names) == 1 and apart and len(segment.ends) == len(self.hosts):
                return names.pop()
        return None

    def oddities(self) -> Iterator[str]:
        """Yield a warning for each host or connection that is unsuitable for a cluster."""
        for host in self.hosts:
            yield from host.oddities()
        uplink, management = self.uplink(), self.management()
        for segment in self.segments:
            ends = [str(end) for end in segment.ends]
            if segment.kind is Kind.ONE_WAY:
                yield f"{ends[0]} <-> {ends[1]} works in one direction only, from {ends[0]} to {ends[1]}"
            elif segment.kind is Kind.LOOP:
                yield f"{' and '.join(ends)} form a loop"
            elif segment.kind is Kind.SWITCH and not management & set(segment.ends):
                if {end.nic for end in segment.ends} != {uplink}:
                    yield f"{', '.join(ends)} are on one switch, so they are not used as mesh cables"
            elif segment.kind is Kind.SWITCH and (more := [str(e) for e in segment.ends if e not in management]):
                yield f"additional NICs are plugged into the management network: {', '.join(more)}"
        heard = {end for segment in self.segments for end in segment.ends} | management
        for end, link_probe in self.probes.items():
            if link_probe.carrier and end not in heard:
                yield f"{end} has link, but none of these hosts is at the other end"


async def survey(
    hosts: Mapping[str, Host],
    addresses: Mapping[str, str],
    named: Mapping[str, str],
    ports: Mapping[str, Sequence[str]],
) -> Survey:
    """Collect facts from all hosts and probe their cabling, leaving the hosts unchanged.

    All four arguments are keyed by the same host identifiers. `named` contains the node names that the operator chose.
    `ports` lists the NICs that an existing topology uses for cables; these are probed even if they are virtual. Raises
    HostError if a host cannot be queried.
    """
    results = await asyncio.gather(*(_read_facts(host, ports.get(key, ())) for key, host in hosts.items()))
    facts = dict(zip(hosts, results, strict=True))
    names = names_for([(facts[key].hostname, named.get(key)) for key in hosts])
    found = tuple(Found(name, addresses[key], facts[key]) for key, name in zip(hosts, names, strict=True))
    by_name = dict(zip(names, hosts.values(), strict=True))
    probes = await probe(
        by_name, {one.name: dict.fromkeys(nic.name for nic in one.facts.nics) for one in found}, others=True
    )
    if probes is None:
        raise HostError(
            found[0].name, "cables can't be detected, because this run is not allowed to send probe packets"
        )
    return Survey(found, probes, tuple(segments(probes)))


async def _read_facts(host: Host, ports: Sequence[str]) -> HostFacts:
    argv = ["sh", "-s"]
    result = await host.query(argv, stdin=SCRIPT, timeout=_FACTS_TIMEOUT)
    return parse_output(host.name, argv, partial(host_facts, ports=ports), result.stdout)


def names_for(hosts: Sequence[tuple[str, str | None]]) -> list[str]:
    """Choose a node name for each (hostname, requested name) pair, falling back to node1, node2 and so on.

    >>> names_for([("Tank.lan", None), ("debian", None), ("debian", "b")])
    ['Tank', 'node2', 'b']
    """
    own = [given or _short_hostname(hostname) for hostname, given in hosts]
    often = Counter(name.lower() for name in own)
    names = [name if given or often[name.lower()] == 1 else "" for name, (_, given) in zip(own, hosts, strict=True)]
    for i, name in enumerate(names, 1):
        taken = {other.lower() for other in names}
        free = (f"node{n}" for n in (i, *range(len(names) + 1, 2 * len(names) + 1)))
        names[i - 1] = name or next(new for new in free if new not in taken)
    return names


def _short_hostname(hostname: str) -> str:
    """Return a hostname without its domain, or "" if it is invalid or a generic installer default."""
    name = hostname.partition(".")[0]
    return name if _NODE_NAME.fullmatch(name) and name.lower() not in _GENERIC_HOSTNAMES else ""
