"""Detect what each NIC is connected to by sending Ethernet frames (`probe.pl`). The NICs need no IP addresses."""

import asyncio
import uuid
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import End

SCRIPT = Path(__file__).with_name("probe.pl").read_bytes()

WINDOW = 3
"""The number of seconds to keep listening for an expected peer after the last NIC gets a carrier.

The wait is needed because the peer may have started its own probe later.
"""

PATIENCE = 20
"""The seconds that a NIC may take to get a carrier. Intel's ixgbe driver allows 9 s (`IXGBE_LINK_UP_TIME`)."""

BLOCKING = 30
"""The further seconds for which a switch may block a port: twice the default forward delay of spanning tree."""

DEADLINE = PATIENCE + BLOCKING + 40.0
_NO_SUCH_COMMAND = 127

Expected = Mapping[str, End | None]
"""A host's NICs, each with the host and NIC expected at the other end of its cable, if any."""


@dataclass(frozen=True, slots=True)
class LinkProbe:
    """The probe result of a NIC: its state before the probe, its carrier, its speed in Mbit/s, and its peers.

    Each peer sends ordinary frames and link-local frames, which bridges never forward. `direct` holds the peers whose
    link-local frames arrived, which proves a direct cable. `bridged` holds the peers of which only ordinary frames
    arrived.
    """

    mac: str
    was_up: bool
    carrier: bool
    speed: int | None = None
    direct: frozenset[End] = frozenset()
    bridged: frozenset[End] = frozenset()

    @property
    def heard(self) -> frozenset[End]:
        """All peers from which the NIC received frames, directly or through a bridge."""
        return self.direct | self.bridged


async def probe(
    hosts: Mapping[str, Host],
    expected: Mapping[str, Expected],
    *,
    others: bool,
    switched: Collection[tuple[End, End]] = (),
) -> dict[End, LinkProbe] | None:
    """Send and receive probe frames on all hosts at once, and return each NIC's result, or None in a dry run.

    The hosts stop as soon as each has detected its expected peers. With `others`, all other physical NICs take part
    too. `switched` lists the pairs of NICs between which a switch may block frames at first. Each NIC is restored to
    its previous state, with one exception that `probe.pl` describes. Raises CommandError or another HostError.
    """
    token = uuid.uuid4().hex
    names = ",".join(expected)
    heard = await asyncio.gather(
        *(
            _listen(hosts[node], [token, node, names, _switched_peers(node, switched)], nics, others=others)
            for node, nics in expected.items()
        )
    )
    probes: dict[End, LinkProbe] = {}
    for node, nics in zip(expected, heard, strict=True):
        if nics is None:
            return None
        probes |= {End(node, nic): link_probe for nic, link_probe in nics.items()}
    return probes


def _switched_peers(node: str, switched: Collection[tuple[End, End]]) -> str:
    ends = (ends for a, b in switched for ends in ((a, b), (b, a)))
    return ",".join(f"{own.nic}={peer}" for own, peer in ends if own.node == node) or "-"


async def _listen(host: Host, who: list[str], nics: Expected, *, others: bool) -> dict[str, LinkProbe] | None:
    wanted = [f"{nic}={peer or ''}" for nic, peer in nics.items()]
    argv = ["perl", "-", *who, *map(host.patience, (WINDOW, PATIENCE, BLOCKING)), f"{others:d}", *wanted]
    try:
        result = await host.safeguard(argv, stdin=SCRIPT, timeout=DEADLINE)
    except CommandError as error:
        if error.status != _NO_SUCH_COMMAND:
            raise
        advice = "Install Perl, which is an essential package on Debian and Ubuntu: apt-get install perl-base"
        raise CommandError(host.name, ["perl"], error.status, error.stderr, advice=advice) from error
    return parse_output(host.name, argv[:2], probes, result.stdout) if result else None


@parser
def probes(text: str) -> dict[str, LinkProbe]:
    """Parse the output of `probe.pl`, keyed by NIC. NICs that do not exist are omitted."""
    found: dict[str, LinkProbe] = {}
    heard: dict[str, dict[str, set[End]]] = {}
    for kind, nic, *rest in (line.split() for line in text.splitlines()):
        if kind == "nic":
            mac, state, carrier, speed = rest
            found[nic] = LinkProbe(mac, state == "up", carrier == "1", int(speed) or None)
        elif kind == "heard":
            sender, how = rest
            heard.setdefault(nic, {"direct": set(), "bridged": set()})[how].add(end(sender))
    for nic, senders in heard.items():
        found[nic] = replace(found[nic], direct=frozenset(senders["direct"]), bridged=frozenset(senders["bridged"]))
    return found


def end(text: str) -> End:
    """Parse a cable end such as `node1:eth1`. Raises ValueError for any other format."""
    node, colon, nic = text.partition(":")
    if not (node and colon and nic):
        raise ValueError(f"{text!r} is not HOST:NIC")
    return End(node, nic)
