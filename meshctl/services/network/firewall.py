"""Test whether a host's packet filter lets mesh traffic through, now and after the next boot.

The test sends packets in a separate network namespace (`firewall.pl`). Docker, ufw, firewalld and administrators all
write rules differently, and the combined effect cannot be derived from reading them. IPv6 is tested only in an
IPv6-only mesh. The ingress hooks of individual NICs are not tested.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Node, Topology

_HERE = Path(__file__)
SCRIPT = b"program=$(cat <<'END OF PERL'\n%sEND OF PERL\n)\n%s" % (
    _HERE.with_suffix(".pl").read_bytes(),
    _HERE.with_suffix(".sh").read_bytes(),
)

_AT_BOOT = "systemctl list-unit-files nftables.service ufw.service netfilter-persistent.service firewalld.service"

TRYING = 60.0
"""The timeout for the packet filter test, in seconds. The test takes half a second on an idle host."""


@dataclass(frozen=True, slots=True)
class Lost:
    """A test packet that was dropped.

    The field `on` names the outgoing NIC of a forwarded packet, and is "" for a packet addressed to the host itself.
    """

    packet: str
    nic: str
    on: str
    rule: str
    """The rule that dropped the packet, such as `inet filter input policy drop`, or "" if nftables reports none."""


@dataclass(frozen=True, slots=True)
class Ruleset:
    """A set of rules that drops some of the mesh's packets."""

    at_boot: bool
    """Whether these are the rules that the next boot loads, as opposed to the active rules."""
    lost: tuple[Lost, ...] = ()
    owner: str = ""
    """The program (docker, ufw, firewalld, iptables) or the nftables file that manages the rules."""
    untried: str = ""
    """The reason why the rules could not be tested, or ""."""

    @property
    def blocks(self) -> bool:
        """Whether the rules drop mesh packets that are addressed to the host itself."""
        return any(not one.on for one in self.lost)

    @property
    def closes(self) -> bool:
        """Whether the host currently drops mesh packets that it should forward."""
        return not self.at_boot and any(one.on for one in self.lost)

    @property
    def switched_off(self) -> bool:
        """Whether forwarding fails because of a current sysctl setting and not because of a rule."""
        return self.closes and all(one.rule.startswith("net/") for one in self.lost)


async def probe_rulesets(topology: Topology, node: Node, host: Host) -> tuple[Ruleset, ...]:
    """Test a host's packet filter, and return the rulesets that drop mesh packets or could not be tested."""
    ends = [
        f"{port.nic}={port.ip or node.loopback}={port.neighbour}={port.peer_loopback}"
        if topology.has_ipv4
        else f"{port.nic}=fe80::1=fe80::2={port.peer_loopback}"
        for port in node.ports
    ]
    if not ends:
        return ()
    argv = ["sh", "-s", "--", str(node.loopback), *ends]
    return parse_output(host.name, argv, rulesets, (await host.query(argv, stdin=SCRIPT, timeout=TRYING)).stdout)


@parser
def rulesets(text: str) -> tuple[Ruleset, ...]:
    """Parse the output of `firewall.sh`."""
    parts = re.split(r"^(now|boot)$", text, flags=re.MULTILINE)[1:]
    found = [_ruleset(parts[i] == "boot", parts[i + 1]) for i in range(0, len(parts), 2)]
    return tuple(one for one in found if one.lost or one.untried)


def _ruleset(at_boot: bool, text: str) -> Ruleset:  # noqa: FBT001  (private)
    lines = text.splitlines()
    values = {word: [line.removeprefix(f"{word} ") for line in lines if line.startswith(f"{word} ")]
            for word in ("lost", "owner", "untried")}  # fmt: skip
    return Ruleset(
        at_boot,
        tuple(_lost(line) for line in values["lost"]),
        " ".join(values["owner"][:1]),
        " ".join(values["untried"]),
    )


def _lost(line: str) -> Lost:
    what, _, rule = line.partition("\t")
    packet, nic, *on = what.split()
    return Lost(packet, nic, on[0] if on else "", rule.strip())


def problems(node: Node, found: Sequence[Ruleset]) -> Iterator[Problem]:
    """Yield at most one problem for incoming packets and one for forwarded packets.

    The rules of the next boot are reported only if the active rules do not have the same problem.
    """
    known: set[bool] = set()
    for ruleset in sorted(found, key=lambda one: one.at_boot):
        for passing in (False, True):
            lost = [one for one in ruleset.lost if bool(one.on) is passing]
            if lost and passing not in known:
                known.add(passing)
                yield _problem(node, ruleset, lost, passing=passing)


def notes(found: Sequence[Ruleset]) -> Iterator[str]:
    """Yield a note for each ruleset that could not be tested."""
    for ruleset in found:
        if ruleset.untried:
            yield f"the effect of the host's packet filter on mesh traffic could not be tested: {ruleset.untried}"


def _problem(node: Node, ruleset: Ruleset, lost: Sequence[Lost], *, passing: bool) -> Problem:
    packets = ", ".join(dict.fromkeys(one.packet for one in lost))
    nics = ", ".join(dict.fromkeys(one.nic for one in lost))
    rules = list(dict.fromkeys(one.rule for one in lost if one.rule))
    when = "after the next boot its" if ruleset.at_boot else "its"
    what = "blocks forwarding between the mesh cables" if passing else "drops the mesh's packets"
    if off := [rule for rule in rules if rule.startswith("net")]:
        return _boot_forwarding_problem(node, ruleset, off[0]) if ruleset.at_boot else _forwarding_problem(node, off)
    if translated := [rule for rule in rules if rule.startswith("sender ")]:
        return _nat_problem(node, ruleset, translated[0].removeprefix("sender "))
    chains = [" ".join(rule.split()[:3]) for rule in rules]
    return Problem(
        node.name,
        f"{when} packet filter {what}",
        expected=f"{packets} from {nics} {'to the other cables' if passing else 'accepted'}",
        seen=f"dropped by {'; '.join(rules) or 'a rule'}{f' ({ruleset.owner})' if ruleset.owner else ''}",
        command=_AT_BOOT
        if ruleset.at_boot
        else "; ".join(f"nft list chain {one}" for one in chains) or "nft list ruleset",
        advice=fix(node, ruleset, chains, passing=passing),
        final=True,
    )


def _boot_forwarding_problem(node: Node, ruleset: Ruleset, setting: str) -> Problem:
    word = setting.partition(" ")[0].removeprefix("net.").removeprefix("ipv4.")
    return Problem(
        node.name,
        "after the next boot the host will not forward packets between the mesh cables",
        expected="forwarding stays on: hosts carry each other's traffic when a cable is cut",
        seen=f"{ruleset.owner} has {setting}, and is read after meshctl's file",
        command=f"systemd-analyze cat-config sysctl.d | grep -e '^# /' -e {word}",
        advice=f"Remove the setting with `sed -i '/{word}/d' {ruleset.owner}`",
        final=True,
    )


def _nat_problem(node: Node, ruleset: Ruleset, address: str) -> Problem:
    nics = ", ".join(sorted({port.nic for port in node.ports}))
    return Problem(
        node.name,
        "the host's packet filter rewrites the source address of mesh packets",
        expected="packets are forwarded between the mesh cables unchanged",
        seen=f"the source address becomes {address}{f' ({ruleset.owner})' if ruleset.owner else ''}",
        command="nft list ruleset | grep -iE 'masquerade|snat'",
        advice=f"Exclude {nics} from the NAT rule. Docker's NAT rules apply to its own networks, so none of "
        "those networks may overlap the mesh's prefixes.",
        final=True,
    )


def _forwarding_problem(node: Node, settings: Sequence[str]) -> Problem:
    on = "net.ipv6.conf.all.forwarding" if "ipv6" in settings[0] else "net.ipv4.ip_forward"
    return Problem(
        node.name,
        "the host does not forward packets between the mesh cables",
        expected="forwarding is on: hosts carry each other's traffic when a cable is cut",
        seen=", ".join(settings),
        command="sysctl -a | grep forwarding",
        advice=f"On {node.name}, run `sysctl -w {on}=1`. Then find out what disabled forwarding.",
        final=True,
    )


def fix(node: Node, ruleset: Ruleset, chains: Sequence[str], *, passing: bool) -> str:
    """Return advice on how to allow mesh packets, suited to the program that manages the rules."""
    nics = sorted({port.nic for port in node.own_ports})
    # Opening the management NIC would let the whole LAN in, so the other hosts are allowed by their addresses.
    sources = [str(one) for port in node.lan_ports for one in (port.peer_ip, port.peer_loopback)]
    if ruleset.owner == "firewalld":
        adding = " ".join([*(f"--add-interface={nic}" for nic in nics), *(f"--add-source={one}" for one in sources)])
        if ruleset.at_boot:
            return f"`firewall-offline-cmd --zone=trusted {adding}`"
        return f"`firewall-cmd --permanent --zone=trusted {adding} && firewall-cmd --reload`"
    six = bool(chains) and chains[0].startswith("ip6 ")
    iptables = not chains or chains[0].startswith(("ip filter ", "ip6 filter "))
    if iptables and (line := _LINES.get((ruleset.owner, passing))):
        line = line.replace("iptables", "ip6tables") if six else line
        by_source = line.replace("in on", "from").replace(" -i ", " -s ")
        commands = [*map(line.format, nics), *map(by_source.format, sources)]
        return f"`{'; '.join(commands)}`{_PERSISTENCE_ADVICE.get(ruleset.owner, '')}"
    names = f"{{ {', '.join(nics)} }}"
    rule = f"iifname {names} oifname {names} accept" if passing else f"iifname {names} accept"
    if sources:
        rule = f"ip saddr {{ {', '.join([*sources, *(port.peer_ip for port in node.own_ports if port.ip)])} }} accept"
    chain = chains[0] if chains else f"inet filter {'forward' if passing else 'input'}"
    at_once = "Add " if ruleset.at_boot else f"Run `nft 'insert rule {chain} {rule}'` now. To make it permanent, add "
    file = ruleset.owner if ruleset.owner.startswith("/") else "/etc/nftables.conf"
    return f"{at_once}`{rule}` as the first rule of chain {chain.split()[-1]} in {file}"


_LINES = {
    ("ufw", False): "ufw allow in on {}",
    ("ufw", True): "ufw route allow in on {}",
    ("docker", False): "iptables -I INPUT -i {} -j ACCEPT",
    ("docker", True): "iptables -I DOCKER-USER -i {} -j ACCEPT",
    ("iptables", False): "iptables -I INPUT -i {} -j ACCEPT",
    ("iptables", True): "iptables -I FORWARD -i {} -j ACCEPT",
}
_PERSISTENCE_ADVICE = {
    "docker": ". Docker blocks forwarding only if forwarding is off when Docker starts. "
    "After the next boot this rule is not needed, because forwarding is enabled before Docker starts",
    "iptables": ", and `netfilter-persistent save` if the host uses netfilter-persistent",
}
