"""Inspect, simulate and perform the upgrade of a host to the next Debian release."""

import base64
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from meshctl.host.base import Host
from meshctl.services.apt import CHANGE, LISTS, Change, Offer, installed
from meshctl.services.apt.sources import Archive, Switched
from meshctl.services.parsing import parse_output, parser
from meshctl.topology.sizes import bytes_of

_DIRECTORY = Path(__file__).parent
_QUERY = LISTS + (_DIRECTORY / "release.sh").read_bytes()
_UPGRADE = CHANGE + (_DIRECTORY / "full-upgrade.sh").read_bytes()

LOOKING = 300.0
"""The timeout for downloading the package lists of a release and simulating the upgrade, in seconds."""

LONGEST = 4 * 3600.0
"""The timeout for upgrading all packages of a host, in seconds.

The timeout is long because killing dpkg does more harm than waiting for a slow disk.
"""

_PLANNED = re.compile(r" +(\S+) \((\S+)(?: => (\S+))?\)")


@dataclass(frozen=True, slots=True)
class Standing:
    """The state of a host before a release upgrade."""

    id: str
    codename: str
    title: str
    begun: bool
    """Whether an interrupted run left the host partly upgraded, or upgraded but not yet rebooted."""
    sources: Mapping[str, str]
    archives: Mapping[tuple[str, str], Archive]
    default: str
    """The name of the release that apt is configured to prefer (`APT::Default-Release`)."""
    sshd: str
    """The installed version of the OpenSSH server."""
    settings: tuple[str, ...]
    """The settings in /etc/sysctl.conf."""
    plain: tuple[str, ...]
    """The encrypted devices that rely on the release's default cipher."""


@dataclass(frozen=True, slots=True)
class Prospect:
    """The result of a simulated upgrade to the next release."""

    offer: Offer
    download: int
    """The download size in bytes."""
    growth: int
    """The additional disk space in bytes. The value is negative if the upgrade frees space."""
    space: Mapping[str, tuple[str, int]]
    """The mount point and the free bytes of the file system that holds each directory."""


async def read_release_state(host: Host) -> Standing:
    """Update the package lists and return the host's state before a release upgrade. Nothing else is changed."""
    argv = ["sh", "-s", "--", "standing"]
    return parse_output(host.name, argv, release_state, (await host.query(argv, stdin=_QUERY, timeout=LOOKING)).stdout)


async def simulate_upgrade(host: Host, sources: Switched, command: Sequence[str] = ("full-upgrade",)) -> Prospect:
    """Simulate an apt command with different sources.

    The package lists are downloaded to a separate directory, so the host's own lists do not change.
    """
    argv, script = ["sh", "-s", "--", "prospect", *command], _each_source(sources) + _QUERY
    return parse_output(
        host.name, argv, upgrade_simulation, (await host.query(argv, stdin=script, timeout=LOOKING)).stdout
    )


async def fetch(host: Host, sources: Switched) -> None:
    """Download the packages of the next release into apt's cache while the host is still in service."""
    argv, script = ["sh", "-s", "--", "fetch"], _each_source(sources) + _QUERY
    await host.run(argv, stdin=script, reason="downloading in advance shortens the host's downtime", timeout=LONGEST)


async def full_upgrade(host: Host, sources: Switched, more: Sequence[str], masked: Sequence[str], reason: str) -> None:
    """Upgrade all packages of a drained host. The call is safe to repeat after an interruption at any point.

    `more` lists additional packages that only the next release has. `masked` lists the packages whose daemons stay
    stopped until the upgrade is complete.
    """
    argv = ["sh", "-s", "--", *more, "--", *masked]
    await host.run(argv, stdin=upgrade_script(sources), reason=reason, timeout=LONGEST)


def upgrade_script(sources: Switched) -> bytes:
    """Return the shell script that switches to the given apt sources and upgrades all packages."""
    return _each_source(sources) + _UPGRADE


def _each_source(sources: Switched) -> bytes:
    """Return a shell function that passes each apt sources file to a callback.

    A repository URL may contain a password, so callers send the function to the host on standard input and never on the
    command line.
    """
    lines = ["each_source() {", ":"]
    for path, text in sources.files.items():
        lines += [f"\"$1\" '{path}' <<'END'", base64.b64encode(text.encode()).decode(), "END"]
    return "\n".join([*lines, "}", ""]).encode()


def _sections(text: str) -> dict[str, list[str]]:
    blocks = (block.partition("\n") for block in text.split("\n@@ ")[1:])
    return {name: lines.removesuffix("\n").split("\n") if lines.strip() else [] for name, _, lines in blocks}


@parser
def release_state(text: str) -> Standing:
    """Parse the output of `release.sh standing`."""
    sections = _sections(text)
    ids, title = sections["release"]
    name, codename = ids.split()
    rows = (line.split(" ", 3) for line in sections["archives"])
    return Standing(
        name,
        codename,
        title,
        begun=bool(sections["begun"]),
        sources=_files(sections["sources"]),
        archives={(row[0].rstrip("/"), row[1]): Archive(row[3], row[2]) for row in rows},
        default="".join(sections["default"]),
        sshd="".join(sections["sshd"]),
        settings=tuple(sections["settings"]),
        plain=tuple(sections["plain"]),
    )


def _files(lines: Sequence[str]) -> dict[str, str]:
    """Parse a list of paths, each followed by the tab-indented lines of the file."""
    found: dict[str, list[str]] = {}
    for line in lines:
        if line.startswith("/"):
            found[line] = []
        else:
            found[list(found)[-1]].append(line.removeprefix("\t"))
    return {path: "".join(f"{line}\n" for line in content) for path, content in found.items()}


@parser
def upgrade_simulation(text: str) -> Prospect:
    """Parse the output of `release.sh prospect`."""
    sections = _sections(text)
    plan = "\n".join(sections["plan"])
    changes = {
        name: Change(old, new, "")
        for part, name, old, new in _planned_changes(sections["plan"])
        if part in {"upgraded", "installed", "DOWNGRADED"}
    }
    offer = Offer(
        installed(sections["packages"]),
        changes,
        tuple(name for part, name, _old, _new in _planned_changes(sections["plan"]) if part == "REMOVED"),
        frozenset(sections["held"]),
        tuple(line for line in sections["plan"] if line.startswith("E:")),
        tuple(sections["lists"]),
        unfinished=False,
        replaced=frozenset(),
    )
    rows = (line.split() for line in sections["space"])
    return Prospect(
        offer,
        _bytes(r"Need to get (?:[^/\n]*/)?([\d,.]+) (\w+) of archives", plan),
        _bytes(r"operation, ([\d,.]+) (\w+) .*used", plan) - _bytes(r"operation, ([\d,.]+) (\w+) .*freed", plan),
        {directory: (mount, int(free)) for directory, mount, free in rows},
    )


def _planned_changes(lines: Sequence[str]) -> Iterator[tuple[str, str, str, str]]:
    """Yield the action, name, old version and new version of each package in apt's plan.

    The action is the last word of a heading such as `The following packages will be upgraded:`. The packages follow in
    lines such as `frr (8.4.4-1 => 10.3-3)`.
    """
    part = ""
    for line in lines:
        if not line.startswith(" "):
            part = line.removesuffix(":").rpartition(" ")[2]
        elif match := _PLANNED.fullmatch(line):
            yield part, match[1], *((match[2], match[3]) if match[3] else ("", match[2]))


def _bytes(pattern: str, text: str) -> int:
    found = re.search(pattern, text)
    return bytes_of(found[1].replace(",", "") + found[2]) if found else 0
