"""Parse the output of FRR and `ip route`. The parsers raise ValueError for output that they do not recognise."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from meshctl.services.parsing import parser

CHAIN = "meshctl"
"""The name of the FRR key chain that holds the cluster's OSPF authentication key."""

HELD_METRIC = (254 << 24) + 89
"""The metric of the routes of `held_routes.py`. zebra reads its first byte as the distance, so it prefers OSPF's."""

_KEY_LINE = (f"key chain {CHAIN}", "key 1", "key-string ")

# In a configuration line, the text after these keywords is a secret.
_SECRET = re.compile(r"(\bkey-string|\bauthentication-key|\bmd5|\bclear|\bpassword(?! (?:clear|md5))) +\S.*")

ConfigLine = tuple[str, ...]
"""A configuration line preceded by its enclosing blocks, such as `("interface eth1", "ip ospf cost 10")`."""

_FRAMES = frozenset({"exit", "end", "exit-address-family", "Building configuration...", "Current configuration:"})

# FRR shows the kernel's forwarding sysctls as configuration, but the system role manages them. The host name never
# comes from frr.conf: the daemons report the name that the host had when they started, and vtysh reports the current
# name.
_NOT_OURS = ("frr version", "ip forwarding", "no ip forwarding", "ipv6 forwarding", "no ipv6 forwarding", "hostname ")

# FRR keeps showing `bfd` / `exit` after the last profile and peer were removed.
_EMPTY = frozenset({("bfd",)})

# The distribution's default frr.conf and an unconfigured FRR contain only these lines.
_HARMLESS = ("frr defaults", "log ", "service ", "agentx", "no ", "zebra ")


@dataclass(frozen=True, slots=True)
class Adjacency:
    """An OSPF neighbour as one host sees it. `state` is "Full" once the database exchange is complete."""

    router: str
    address: str
    nic: str
    state: str


@dataclass(frozen=True, slots=True)
class BfdPeer:
    """A BFD session as one host sees it."""

    address: str
    nic: str
    status: str


@dataclass(frozen=True, slots=True)
class Route:
    """A route in the kernel's main table."""

    destination: str
    protocol: str
    source: str
    nic: str = ""
    """The outgoing interface, or "" if the route has several next hops."""
    metric: int = 0


@parser
def config_lines(text: str) -> frozenset[ConfigLine]:
    """Parse a configuration into a set of lines, each with its enclosing blocks.

    Comments, block delimiters and lines that only reflect the system's state are omitted.
    """
    lines: set[ConfigLine] = set()
    context: list[tuple[int, str]] = []
    for raw in text.splitlines():
        line = raw.strip()
        if not line or line.startswith(("!", "#")) or line in _FRAMES or line.startswith(_NOT_OURS):
            continue
        depth = len(raw) - len(raw.lstrip())
        context = [entry for entry in context if entry[0] < depth]
        context.append((depth, line))
        lines.add(tuple(entry for _, entry in context))
    return frozenset(lines)


@parser
def foreign(text: str) -> str:
    """Return one line of an FRR configuration as evidence that meshctl did not write it, or "" if there is none.

    meshctl recognises its configuration by object names (`meshctl-source`, the BFD profile `meshctl`), because vtysh's
    `write` command drops comments.
    """
    if "meshctl" in text:
        return ""
    strange = sorted(line for line in config_lines(text) if not line[0].startswith(_HARMLESS))
    return _format_line(strange[0]) if strange else ""


def differences(wanted: str, running: str) -> str:
    """Describe the first differences between two configurations in one line, or return "" if they are equivalent."""
    want, have = (config_lines(text) - _EMPTY for text in (wanted, running))
    parts = [f"lacks `{_format_line(line)}`" for line in sorted(want - have)]
    parts += [f"has `{_format_line(line)}`" for line in sorted(have - want)]
    more = f" and {len(parts) - 3} more" if len(parts) > 3 else ""  # noqa: PLR2004  (three show the pattern)
    return ", ".join(parts[:3]) + more


def _format_line(line: ConfigLine) -> str:
    return redacted(" / ".join(line))


def redacted(text: str) -> str:
    """Return configuration text or vtysh output with all secrets removed."""
    return _SECRET.sub(r"\1 (not shown)", text)


def removal_command(line: str) -> str:
    """Return the command that removes a line from an interface's configuration.

    Any secret in the line is omitted. FRR does not need the secret to remove the line, and the secret would be visible
    in the process list.
    """
    bare = _SECRET.sub(lambda match: "" if match[1] in {"md5", "clear"} else match[1], line).strip()
    return bare.removeprefix("no ") if bare.startswith("no ") else f"no {bare}"


@parser
def enabled_daemons(text: str) -> frozenset[str]:
    """Return the daemons that /etc/frr/daemons enables, plus zebra, which always runs."""
    lines = (line.partition("=") for line in text.splitlines())
    return frozenset({"zebra", *(name.strip() for name, _, value in lines if value.strip() == "yes")})


@parser
def sources(text: str) -> str:
    """Extract zebra's part of a rendered frr.conf, which filters routes and sets the loopback as their source."""
    pattern = r"^ip(?:v6)? prefix-list meshctl-m(?:esh|anagement).*?$|^route-map meshctl-source.*?^exit$"
    found = re.findall(rf"{pattern}|^ip(?:v6)? protocol .*?$", text, re.MULTILINE | re.DOTALL)
    return "".join(f"{block}\n" for block in found)


@parser
def routing_key(text: str) -> str:
    """Return the key in meshctl's key chain, or "" if the configuration has none."""
    chain, number, word = _KEY_LINE
    keys = [line[2].removeprefix(word) for line in config_lines(text) if line[:2] == (chain, number)
            and len(line) > 2 and line[2].startswith(word)]  # fmt: skip  # noqa: PLR2004
    return keys[0].strip() if keys else ""


def foreign_lines(wanted: str, running: str) -> list[tuple[str, str]]:
    """Return (interface, line) pairs for interfaces that appear only in the running configuration.

    The caller must remove these lines itself. frr-reload would try `no interface NIC`, which FRR 10 refuses while the
    NIC is up.

    Lines that depend on another line are omitted. For example, removing `vrrp 5` also removes `vrrp 5 priority 250`.
    """
    ours = {line[0] for line in config_lines(wanted)}
    extra = sorted(line for line in config_lines(running) if line[0].startswith("interface ") and line[0] not in ours)
    lines = [(line[0], line[1]) for line in extra if len(line) == 2]  # noqa: PLR2004  (context, line)
    return [one for one in lines if not any(one[0] == at and one[1].startswith(f"{line} ") for at, line in lines)]


@parser
def running(text: str) -> tuple[frozenset[str], str]:
    """Split the output of `show daemons` and `show running-config` into daemon names and configuration.

    Both are empty if FRR did not answer.
    """
    first, _, rest = text.partition("\n")
    return (frozenset(first.split()), rest.partition("\nend\n")[0]) if first.startswith(" ") else (frozenset(), "")


@parser
def names(text: str) -> frozenset[str]:
    """Return the host names in `show running-config`.

    There are two names if the host was renamed after the FRR daemons started.
    """
    return frozenset(re.findall(r"^hostname (\S+)$", text, re.MULTILINE))


@parser
def daemons(text: str) -> frozenset[str]:
    """Return the daemon names from the `show daemons` line in vtysh's output; empty if that line is missing."""
    lines = [line for line in text.splitlines() if line.startswith(" ") and "watchfrr" in line.split()]
    return frozenset(lines[0].split()) if lines else frozenset()


@parser
def refused_destinations(answers: Any) -> frozenset[str]:
    """Return the destinations in `show ip route … json` whose route zebra selected but the kernel refused."""
    return frozenset(to for to, entry in _selected_routes(answers) if entry.get("failed"))


@parser
def destinations_with_source(answers: Any) -> frozenset[str]:
    """Return the destinations of the routes for which zebra has set a source address, even if the kernel lacks it."""
    return frozenset(
        to for to, entry in _selected_routes(answers) if all("rmapSource" in hop for hop in entry["nexthops"])
    )


def _selected_routes(answers: Any) -> Iterator[tuple[str, dict[str, Any]]]:
    for table in answers:
        for prefix, entries in table.items() if isinstance(table, dict) else ():
            for entry in entries if isinstance(entries, list) else ():
                if isinstance(entry, dict) and entry.get("selected"):
                    yield str(prefix).removesuffix("/32").removesuffix("/128"), entry


@parser
def bfd_peers(value: Any) -> tuple[BfdPeer, ...]:
    """Parse the output of `show bfd peers json`."""
    if not isinstance(value, list):
        raise ValueError("expected a JSON list")  # noqa: TRY004  (callers catch only ValueError)
    return tuple(BfdPeer(str(e["peer"]), str(e.get("interface", "")), str(e["status"])) for e in value)


@parser
def routes(text: str) -> tuple[Route, ...]:
    """Parse the output of `ip -j -4 route show` or `ip -j -6 route show`."""
    return tuple(
        Route(
            destination=str(entry["dst"]),
            protocol=str(entry.get("protocol", "")),
            source=str(entry.get("prefsrc", "")),
            nic=str(entry.get("dev", "")),
            metric=entry.get("metric", 0),
        )
        for entry in _list(text)
    )


@parser
def next_hops(text: str) -> dict[Route, tuple[str, str]]:
    """Map each route of `ip -j route show` that has a gateway to the address and the NIC of its first next hop."""
    hops = (entry.get("nexthops", [entry])[0] for entry in _list(text))
    pairs = zip(routes(text), hops, strict=True)
    return {route: (str(hop["gateway"]), str(hop["dev"])) for route, hop in pairs if "gateway" in hop}


@parser
def unsourced(text: str) -> dict[str, str]:
    """Map the destination of each route without a source address to its protocol, from `ip -j route show`."""
    return {route.destination: route.protocol for route in routes(text) if not route.source}


def _list(text: str) -> list[dict[str, Any]]:
    value = json.loads(text)
    if not isinstance(value, list):
        raise ValueError("expected a JSON list")  # noqa: TRY004  (callers catch only ValueError)
    return value
