"""Query a host's installed packages, its available upgrades, and the units that need a restart after an upgrade."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from meshctl.host.base import Host
from meshctl.services.apt import distributions
from meshctl.services.parsing import parse_output, parser

_DIRECTORY = Path(__file__).parent
PIN = "/etc/apt/preferences.d/00meshctl-installed"
"""The file that keeps the cluster's packages from `apt upgrade`. It sorts first, because the first match counts."""
UNPINNED = (_DIRECTORY / "unpinned.sh").read_bytes()
"""The shell prelude that sets `$unpinned`, the option with which apt ignores that file."""
LISTS = UNPINNED + (_DIRECTORY / "lists.sh").read_bytes()
_KEYS = (
    f"keys='{' '.join(word for one in distributions.third_party_repositories() for word in one.key_words)}'\n".encode()
)
REPLACED = (_DIRECTORY / "replaced.sh").read_bytes()
LOOK = LISTS + _KEYS + (_DIRECTORY / "offers.sh").read_bytes() + REPLACED

CHANGE = (_DIRECTORY / "apt.sh").read_bytes() + LISTS
"""The shell prelude for every script that installs or upgrades packages."""

UPGRADE = CHANGE + (_DIRECTORY / "upgrade.sh").read_bytes()

UPDATE = 120.0
"""The timeout for updating the package lists, in seconds."""

_INST = re.compile(r"Inst (\S+)(?: \[(\S+)\])? \((\S+) ?(.*?) ?\[")
"""Matches a line of `apt-get -s` that installs a package.

Example: `Inst frr [10.3-3] (10.3-3+deb13u1 Debian-Security:13/stable-security [amd64])`.
"""


@dataclass(frozen=True, slots=True)
class Package:
    """A package that is installed, or partly installed because dpkg was interrupted."""

    version: str
    source: str
    """The name of the source package. Binary packages from the same source package belong together."""
    sound: bool


@dataclass(frozen=True, slots=True)
class Change:
    """An upgrade or installation that apt would perform. `old` is empty for a newly installed package."""

    old: str
    new: str
    origin: str


@dataclass(frozen=True, slots=True)
class Offer:
    """The installed packages of a host and the changes that apt would make to them."""

    packages: Mapping[str, Package]
    changes: Mapping[str, Change]
    removed: tuple[str, ...]
    """Packages that apt would remove."""
    held: frozenset[str]
    errors: tuple[str, ...]
    """The error messages that explain why apt cannot make the changes."""
    complaints: tuple[str, ...]
    """The messages of apt about repositories that could not be read."""
    unfinished: bool
    """Whether an interrupted run left packages half installed, units masked, or daemons blocked from starting."""
    replaced: frozenset[str]
    """The units that still run binaries or libraries that an upgrade has replaced."""


async def query_upgrades(host: Host, packages: Sequence[str]) -> Offer:
    """Update the package lists and simulate an upgrade of the given packages. Nothing else is changed."""
    argv = ["sh", "-s", "--", *packages]
    return parse_output(host.name, argv, offer, (await host.query(argv, stdin=LOOK, timeout=UPDATE)).stdout)


async def outdated_units(host: Host) -> frozenset[str]:
    """Return the units that still run binaries or libraries that an upgrade has replaced."""
    return frozenset((await host.query(["sh", "-s"], stdin=REPLACED)).stdout.split())


@parser
def offer(text: str) -> Offer:
    """Parse the output of `offers.sh` and `replaced.sh`."""
    blocks = (block.partition("\n") for block in text.split("\n@@ ")[1:])
    sections = {name: [line for line in lines.splitlines() if line.strip()] for name, _, lines in blocks}
    packages = installed(sections["packages"])
    return Offer(
        packages,
        dict(_change(line) for line in sections["changes"] if line.startswith("Inst ")),
        tuple(line.split()[1] for line in sections["changes"] if line.startswith("Remv ")),
        frozenset(sections["held"]),
        tuple(line for line in sections["changes"] if line.startswith("E:")),
        tuple(sections["lists"]),
        unfinished=bool(sections["unfinished"]) or not all(package.sound for package in packages.values()),
        replaced=frozenset(sections["replaced"]),
    )


def installed(lines: Iterable[str]) -> dict[str, Package]:
    """Parse lines of `dpkg-query -W` with the name, version, source package, status and error flag.

    The calling script has already filtered out removed packages.
    """
    return {
        name: Package(version, source, (status, fault) == ("installed", "ok"))
        for name, version, source, status, fault in (line.split("\t") for line in lines)
    }


def _change(line: str) -> tuple[str, Change]:
    if (match := _INST.match(line)) is None:
        raise ValueError(f"unexpected format of a package change: {line!r}")
    name, old, new, origin = match.groups("")
    return name, Change(old, new, origin)
