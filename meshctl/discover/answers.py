"""Build and validate a topology from the answers to `meshctl init`, without contacting any host."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Interface, ip_address
from itertools import combinations, count, islice
from pathlib import Path
from typing import Any

from meshctl.topology import Finding, Topology, TopologyError, loads
from meshctl.topology.addresses import node_ids
from meshctl.topology.settings import Ssh
from meshctl.topology.site import INCUS_SERIES
from meshctl.topology.values import HARDWARE

from .prefixes import free_links, free_loopbacks, free_range, networks
from .sheet import BRIDGE, LAN, Entry, Sheet, lan_network, mesh, quoted, unknown_uplink, word

MOST_HOSTS = 45
"""The maximum number of hosts whose full mesh stays within the topology's limit on cables."""

MANAGEMENT = "eth0"
"""The default management NIC of a topology."""

_SOURCE = Path("the answers")
OVERLAY = "10.158.0.1/24"
"""The default of `incus.network_address`, which `meshctl init` does not prompt for."""

LONGEST_NAME = 40

TRIANGLE = 3


@dataclass(frozen=True, slots=True)
class Uplink:
    """The answers about the uplink network. Unanswered fields are None."""

    nic: str
    gateway: str | None = None
    range: str | None = None


@dataclass(frozen=True, slots=True)
class Answers:
    """The operator's answers as typed. Fields that are None are unanswered and get derived defaults."""

    cluster: str = "mesh"
    login: Mapping[str, Any] = field(default_factory=dict)
    """The contents of the topology's `ssh` section."""
    nodes: Mapping[str, str] = field(default_factory=dict)
    """The management addresses, by host name."""
    management_nic: str = MANAGEMENT
    disks: Mapping[str, Sequence[str]] = field(default_factory=dict)
    cables: Sequence[str] | None = None
    uplink: Uplink | None = None
    loopbacks: str | None = None
    links: str | None = None
    in_lan: bool = False
    """Whether new instances are directly in the LAN."""

    def prefixes(self) -> tuple[str, str]:
        """Return the loopback and link prefixes, choosing unused prefixes where the operator gave none."""
        numbers = _numbers(self.nodes)
        uplink = (self.uplink.gateway or "") if self.uplink else ""
        used = networks([OVERLAY, *self.nodes.values(), uplink])
        loopbacks = self.loopbacks or str(free_loopbacks(numbers, [*used, *networks([self.links or ""])]))
        return loopbacks, self.links or str(free_links(numbers, [*used, *networks([loopbacks])]))

    def wired(self) -> Sequence[str]:
        """Return the cables that the operator entered.

        The default is a full mesh, or no cables if there are too many hosts for a full mesh.
        """
        if self.cables is not None:
            return self.cables
        reserved = {self.management_nic, *([self.uplink.nic] if self.uplink else [])}
        return full_mesh(list(self.nodes), reserved) if len(self.nodes) <= MOST_HOSTS else ()

    def content(self) -> dict[str, Any]:
        """Return the topology as a dictionary.

        If no host has been entered yet, a placeholder host is added so that the other answers can be validated.
        """
        nodes = self.nodes or {"node1": "192.0.2.1"}
        loopbacks, links = self.prefixes()
        content: dict[str, Any] = {
            "cluster": self.cluster,
            "incus_series": INCUS_SERIES[-1],
            "ssh": dict(self.login),
            "nodes": {name: self._node(name, address) for name, address in nodes.items()},
            "cables": list(self.wired()),
            "mesh": {"loopbacks": loopbacks, "links": links},
        }
        if self.uplink:
            gateway = self.uplink.gateway or "203.0.113.1/24"
            content["uplink"] = {
                "nic": self.uplink.nic,
                **({"bridge": BRIDGE} if self.shared and HARDWARE.fullmatch(self.uplink.nic) else {}),
                "gateway": gateway,
                "range": self.uplink.range or _placeholder_range(gateway),
            }
        if self.in_lan:
            content["incus"] = {"networks": {LAN: {"type": "lan", "default": True}}}
        return content

    @property
    def shared(self) -> bool:
        """Whether the uplink uses the management NIC or bridge."""
        return self.uplink is not None and self.uplink.nic == self.management_nic

    @property
    def only_lan(self) -> bool:
        """Whether the hosts' LAN is the only outside network, because the uplink is missing or in that LAN."""
        if self.uplink is None or self.shared:
            return True
        outside = networks([self.uplink.gateway or ""])
        return any(host.subnet_of(one) for host in networks(self.nodes.values()) for one in outside)

    def lan(self) -> tuple[str | None, str | None]:
        """Propose a gateway and an address range in the hosts' LAN, assuming that the router has the first address."""
        addresses = [one.network_address for one in networks(self.nodes.values())]
        if not (self.shared and addresses):
            return None, None
        answered = self.uplink.gateway if self.uplink else None
        gateway = IPv4Interface(answered or f"{next(IPv4Interface(f'{addresses[0]}/24').network.hosts())}/24")
        return str(gateway), free_range(gateway, addresses) or None

    def _node(self, name: str, address: str) -> dict[str, Any]:
        nic = {} if self.management_nic == MANAGEMENT else {"management_nic": self.management_nic}
        return {"address": address, **nic, "disks": list(self.disks.get(name, ()))}

    def topology(self) -> Topology:
        """Build the topology from the answers.

        Raises TopologyError if the answers are invalid. The line numbers in that error do not refer to a real file.
        """
        return loads(quoted(self.content()), _SOURCE)


def faults(answers: Answers, but: Collection[str] = ()) -> list[str]:
    """Return the validation errors in the answers given so far, ignoring unanswered questions.

    The parameter `but` lists lint rules to skip, because they cannot pass until more questions are answered.
    """
    try:
        answers.topology()
    except TopologyError as error:
        waiting = tuple(_unanswered_paths(answers))
        found = (one for one in error.findings if one.rule not in but and not one.path.startswith(waiting))
        return list(dict.fromkeys(_sentence(one) for one in found))
    return []


def _unanswered_paths(answers: Answers) -> Iterator[str]:
    """Yield the topology paths that contain placeholders for unanswered questions."""
    if not answers.nodes:
        yield "nodes"
    if answers.uplink and answers.uplink.gateway is None:
        yield "uplink.gateway"


def _sentence(finding: Finding) -> str:
    return f"{finding.path}: {finding.message}" if finding.path else finding.message


def topology_text(answers: Answers, today: str = "") -> str:
    """Format valid answers as a topology file, in the same layout as `discover`."""
    content = answers.content()
    sections = [*mesh(content["mesh"]["loopbacks"], content["mesh"]["links"]), ""]
    if uplink := content.get("uplink"):
        sections.append("uplink:    # the network behind the OVN routers")
        sections += [f"  {key}: {word(value)}" for key, value in uplink.items()]
    else:
        sections += unknown_uplink(_next_nic(answers))
    sections += ["", *lan_network(enabled=answers.in_lan)]
    return Sheet(
        head=(
            f"Written by `meshctl init`{f' on {today}' if today else ''}. Review this file, then run:",
            "  meshctl validate, meshctl plan, meshctl bootstrap",
            "No host was contacted. bootstrap checks this file against the hosts before any change.",
        ),
        cluster=answers.cluster,
        ssh=Ssh(**answers.login),
        nodes=[_entry(name, node) for name, node in content["nodes"].items()],
        cables=content["cables"],
        sections="\n".join(sections),
        no_cables="a single host needs no cables",
        incus_series=content["incus_series"],
    ).text()


def _entry(name: str, node: Mapping[str, Any]) -> Entry:
    settings = {key: word(node[key]) for key in ("address", "management_nic") if key in node}
    return Entry(name, settings, [(path, "") for path in node["disks"]])


def _next_nic(answers: Answers) -> str:
    """Return a NIC name that is unused on all hosts, for the example uplink."""
    used = {end.strip().partition(":")[2] for cable in answers.wired() for end in cable.split("<->")}
    return next(nic for nic in (f"eth{i}" for i in range(3, 100)) if nic not in {*used, answers.management_nic})


def with_node(answers: Answers, text: str) -> Answers:
    """Return the answers with an additional host, given as `NAME=ADDRESS` or `ADDRESS`."""
    name, _, address = text.strip().rpartition("=")
    return replace(answers, nodes={**answers.nodes, name or next_name(answers): address.strip()})


def duplicate_name_errors(answers: Answers, text: str) -> list[str]:
    """Return an error message if the name of a new host is already in use.

    Later validation cannot detect the duplicate, because the new host would replace the existing entry.
    """
    name = text.strip().rpartition("=")[0]
    return [f"nodes.{name}: duplicate key {name!r}"] if name in answers.nodes else []


def next_name(answers: Answers) -> str:
    """Propose a name for the next host by incrementing the number in the last host's name.

    >>> next_name(Answers(nodes={"pve09": "192.0.2.9"})), next_name(Answers())
    ('pve10', 'node1')
    """
    last = ["node0", *answers.nodes][-1]
    stem = last.rstrip("0123456789")
    number = last[len(stem) :]
    first = int(number) + 1 if number else len(answers.nodes) + 1
    names = (f"{stem}{i:0{len(number)}}" for i in count(first))
    return next(name for name in names if name not in answers.nodes)


def next_node(answers: Answers) -> str | None:
    """Propose `NAME=ADDRESS` for the next host, or return None if there is no previous IP address to increment."""
    try:
        last = ip_address([*answers.nodes.values()][-1])
        return f"{next_name(answers)}={last + 1}"
    except (IndexError, ValueError):  # no host yet, a DNS name, or the highest possible address
        return None


def with_disk(answers: Answers, node: str, paths: Iterable[str]) -> Answers:
    """Return the answers with additional disks for one host."""
    return replace(answers, disks={**answers.disks, node: (*answers.disks.get(node, ()), *paths)})


def cable(text: str) -> str:
    """Convert a cable as typed by the operator to the syntax of the topology file.

    >>> cable("node1:eth1=node2:eth2")
    'node1:eth1 <-> node2:eth2'
    """
    return " <-> ".join(part.strip() for part in text.split("<->" if "<->" in text else "="))


def _numbers(names: Collection[str]) -> list[int]:
    """Return the node ids of the hosts, ignoring names that are too long to be valid."""
    usable = [name for name in names if len(name) <= LONGEST_NAME]
    return list(node_ids(dict.fromkeys(usable)).values()) if usable else []


def _placeholder_range(gateway: str) -> str:
    """Return a placeholder address range that is valid in the gateway's network."""
    try:
        router = IPv4Interface(gateway)
    except ValueError:
        return "0.0.0.1-0.0.0.1"  # never validated, because the gateway is rejected first
    other = next((one for one in (router.ip + 1, router.ip - 1) if one in router.network), router.ip)
    return f"{other}-{other}"


def full_mesh(nodes: Sequence[str], reserved: Collection[str] = ()) -> list[str]:
    """Return the default cabling for hosts that have not been probed, with one cable for every pair of hosts.

    NICs are assigned from eth1 upwards, and the `reserved` NICs are skipped.

    Three hosts form a ring in which eth1 connects to the next host and eth2 to the previous host, as in the example
    triangle.yaml. With any other number of hosts, each host's first NIC connects to the first of the other hosts, its
    second NIC to the second, and so on, as in the example five.yaml.

    >>> full_mesh(["a", "b", "c"], ["eth1"])
    ['a:eth2 <-> b:eth3', 'b:eth2 <-> c:eth3', 'c:eth2 <-> a:eth3']
    >>> full_mesh(["a", "b"])
    ['a:eth1 <-> b:eth1']
    """
    free = (nic for nic in (f"eth{i}" for i in count(1)) if nic not in reserved)
    nics = list(islice(free, max(0, len(nodes) - 1)))
    if len(nodes) == TRIANGLE:
        return [f"{a}:{nics[0]} <-> {b}:{nics[1]}" for a, b in zip(nodes, (*nodes[1:], nodes[0]), strict=True)]
    pairs = sorted(combinations(range(len(nodes)), 2), key=lambda pair: pair[::-1])
    return [f"{nodes[i]}:{nics[j - 1]} <-> {nodes[j]}:{nics[i]}" for i, j in pairs]
