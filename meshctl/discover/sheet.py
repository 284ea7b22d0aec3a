"""Format a short, commented topology file. `meshctl discover` and `meshctl init` share this layout."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache

from meshctl.topology.positions import YamlFault, parse
from meshctl.topology.settings import Ssh

BRIDGE = "lan"
"""The default name of the bridge that is created on the management NIC."""

LAN = "home"
"""The name of the `lan` network in generated topologies."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A host's entry in the file, with its settings as YAML values and its disks as (path, comment) pairs."""

    name: str
    settings: Mapping[str, str]
    disks: Sequence[tuple[str | Mapping[str, object], str]] = ()


@dataclass(frozen=True, slots=True)
class Sheet:
    """The contents of a generated topology file.

    `head` contains the lines of the header comment, without the leading `# `. `sections` is the text of the `mesh`
    section and all following sections.
    """

    head: Sequence[str]
    cluster: str
    ssh: Ssh
    nodes: Sequence[Entry]
    cables: Sequence[str]
    sections: str
    no_cables: str = "no cables were found"
    incus_series: str = ""

    def text(self) -> str:
        """Return the text of the file.

        Unprintable characters are replaced, so that a line break inside a comment cannot start a line of YAML.
        """
        lines = [*(f"# {line}".rstrip() for line in self.head), "", *self._body(), "", *self.sections.split("\n")]
        return "".join("".join(c if c.isprintable() else "?" for c in line) + "\n" for line in lines)

    def _body(self) -> Iterator[str]:
        yield f"cluster: {word(self.cluster)}"
        if self.incus_series:
            yield series_line(self.incus_series)
        if login := self.ssh.model_dump(mode="json", exclude_unset=True, exclude_none=True):
            yield f"ssh: {{{', '.join(f'{key}: {scalar(value)}' for key, value in login.items())}}}"
        yield ""
        yield "nodes:"
        for entry in self.nodes:
            yield from _node(entry)
        yield ""
        yield "cables:" if self.cables else f"cables: []    # {self.no_cables}"
        yield from (f"  - {word(cable)}" for cable in self.cables)


def series_line(series: str) -> str:
    """Return the line that selects the series of Incus."""
    return f"incus_series: {series}    # docs/reference/versions.md compares the series"


def _node(entry: Entry) -> Iterator[str]:
    yield f"  {word(entry.name)}:"
    yield from (f"    {key}: {value}" for key, value in entry.settings.items())
    if entry.disks:
        yield "    disks:"
    for path, known in entry.disks:
        yield f"      - {word(path) if isinstance(path, str) else quoted(path)}{f'    # {known}' if known else ''}"


def mesh(loopbacks: object, links: object) -> Iterator[str]:
    """Yield the lines of the `mesh` section, with explanatory comments."""
    yield "mesh:"
    yield f"  loopbacks: {loopbacks}    # one /32 per node, the address of OSPF, OVN, Ceph and Incus"
    yield f"  links: {links}    # one /30 per cable"


def unknown_uplink(nic: str = "eth3", known: str = "") -> Iterator[str]:
    """Yield a commented-out `uplink` section for the operator to complete."""
    yield "# Instances need an uplink to reach external networks. Uncomment and complete this section:"
    yield "# uplink:"
    yield f"#   nic: {word(nic)}{f'    # {known}' if known else ''}"
    yield "#   gateway: 203.0.113.1/24"
    yield "#   range: 203.0.113.100-203.0.113.199"


def shared_lan(settings: Mapping[str, str]) -> Iterator[str]:
    """Yield a commented-out `uplink` section that connects instances to the hosts' LAN."""
    known = {
        "bridge": "created by meshctl on each host's LAN port; the host's address moves to it",
        "range": "must be outside the LAN's DHCP pool",
    }
    yield "# OVN networks can use the hosts' LAN (docs/how-to/uplink.md). If these addresses are free, uncomment:"
    yield "# uplink:"
    yield from (
        f"#   {key}: {word(value)}{f'    # {known[key]}' if key in known else ''}" for key, value in settings.items()
    )


def lan_network(*, enabled: bool) -> Iterator[str]:
    """Yield the `incus` section that puts new instances into the LAN, as a comment unless it is enabled."""
    effect = "new instances get their addresses from your router (docs/how-to/uplink.md)."
    yield f"# With this section, {effect}" if enabled else f"# If you uncomment this section, {effect}"
    for line in ("incus:", "  networks:", f"    {LAN}: {{type: lan, default: true}}"):
        yield line if enabled else f"# {line}"


@cache
def word(text: str) -> str:
    """Format a string for YAML, adding quotes only if it would be parsed incorrectly in a mapping or a list."""
    try:
        same = parse(f"{{{text}: {text}}}").data == {text: text} and parse(f"- {text}").data == [text]
        return text if same else quoted(text)
    except YamlFault:
        return quoted(text)


def scalar(value: object) -> str:
    """Format a value for YAML, quoting everything except numbers and mappings.

    Without quotes, YAML 1.1 would read a MAC address such as 02:00:00:00:00:01 as a number.
    """
    return quoted(value if isinstance(value, int | float | dict) else str(value))


def quoted(value: object) -> str:
    """Format data as one line of YAML in JSON style, with unprintable characters escaped."""
    text = json.dumps(value, ensure_ascii=False)
    return "".join(c if c.isprintable() else f"\\U{ord(c):08x}" for c in text)
