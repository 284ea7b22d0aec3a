"""The archives of a cluster in one folder. Their names say which builds on which: who writes them can't open them.

NAME-STAMP.tar.age               without volumes
NAME-STAMP.full.tar.age          all volumes whole
NAME-STAMP.after-STAMP.tar.age   what has changed in them since that one
"""

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

LONGEST = 7
"""Archives in a chain: one that is damaged takes all later ones with it."""

_STAMP = r"\d{8}T\d{6}Z"
_NAME = re.compile(rf"([^.]+)-({_STAMP})(\.full|\.after-({_STAMP}))?\.tar\.age")


@dataclass(frozen=True, slots=True)
class Entry:
    """One archive. `base` is the stamp of the one that it builds on."""

    cluster: str
    stamp: str
    volumes: bool = False
    base: str = ""

    @property
    def name(self) -> str:
        """Its file's."""
        kind = f".after-{self.base}" if self.base else ".full" if self.volumes else ""
        return f"{self.cluster}-{self.stamp}{kind}.tar.age"


def now() -> str:
    """The stamp of a new archive."""
    return f"{datetime.now(UTC):%Y%m%dT%H%M%SZ}"


def entries(folder: Path, cluster: str) -> dict[str, Entry]:
    """By stamp, oldest first."""
    found = (_NAME.fullmatch(file.name) for file in sorted(folder.glob("*.tar.age")))
    return {one[2]: Entry(cluster, one[2], bool(one[3]), one[4] or "") for one in found if one and one[1] == cluster}


def following(folder: Path, cluster: str) -> Entry:
    """The next archive with volumes: it builds on the newest, while that one's chain is whole and not too long."""
    there = entries(folder, cluster)
    newest = max((stamp for stamp, one in there.items() if one.volumes), default="")
    chain = _chain(there, newest)
    whole = 0 < len(chain) < LONGEST and not chain[-1].base
    return Entry(cluster, now(), volumes=True, base=newest if whole else "")


def surplus(folder: Path, cluster: str, keep: int) -> list[Path]:
    """All but the newest ones and those that they build on."""
    there = entries(folder, cluster)
    needed = {one for stamp in list(there)[-keep:] for one in _chain(there, stamp)}
    return [folder / one.name for one in there.values() if one not in needed]


def _chain(there: dict[str, Entry], stamp: str) -> list[Entry]:
    """Newest first, as far as it is there."""
    found: list[Entry] = []
    while stamp in there and there[stamp] not in found:
        found.append(there[stamp])
        stamp = there[stamp].base
    return found
