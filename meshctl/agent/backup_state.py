"""The state of the backups to one repository, which `status` reads from Ceph's config-key store."""

import json
from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field, fields

KEYS = "meshctl/backups/"
DUMP = {"prefix": "config-key dump", "key": KEYS, "format": "json"}
PULSE = 60


@dataclass(frozen=True)
class BackupState:
    """All times are in seconds since 1970."""

    guests: Mapping[str, float] = field(default_factory=dict)
    """The time of each guest's last backup, or of the first attempt if none has succeeded."""
    unfinished: bool = False
    """Whether a run may have uploaded data that the repository's index lacks."""
    running_until: float = 0
    """The time by which a running backup reports again."""
    progress: str = ""
    checks: int = 0
    """The number of checks so far, which selects the share that the next one reads."""
    never_saved: Sequence[str] = ()
    """The guests whose time is that of the first attempt."""

    @property
    def saved(self) -> dict[str, float]:
        """The time of the last backup of each guest that has one."""
        return {name: time for name, time in self.guests.items() if name not in self.never_saved}

    def without_backup(self, names: AbstractSet[str]) -> list[str]:
        """Return those of the guests that no earlier run has saved."""
        return sorted(names - self.saved.keys())

    def outdated(self, now: float, oldest: float) -> list[str]:
        return sorted(name for name, time in self.guests.items() if now - time > oldest)


def states(dump: Mapping[str, str]) -> dict[str, BackupState]:
    """Return the states by the keys of their destinations, without the fields that a later version may add."""
    known = {one.name for one in fields(BackupState)}
    return {
        key.removeprefix(KEYS): BackupState(
            **{name: value for name, value in json.loads(text).items() if name in known}
        )
        for key, text in dump.items()
    }
