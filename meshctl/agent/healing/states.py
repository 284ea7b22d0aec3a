"""The states of healing, which docs/explanation/healing.md draws.

An agent derives its state from Incus and Ceph in every check, so it may be killed or frozen at any point.
"""

from enum import Enum
from typing import NamedTuple

from meshctl.agent import watchdog

FILE = "/run/meshctl-healing/state"
"""The file in which the agent publishes its `Report`. All versions read it, so its words must not change."""
ALIVE = f"/run/meshctl-healing/{watchdog.ALIVE}"
OLD = watchdog.TIMEOUT // 2
"""The age of `ALIVE`, in seconds, from which the published state is not believed."""

LOCKED = "a run of meshctl holds the lock"
"""The reason that the agent reports while a run of meshctl delays a host's return to service."""


class HealingState(str, Enum):  # noqa: UP042  (Python 3.10 has no StrEnum)
    """The state of a host, as its own agent sees it."""

    STARTING = "starting"
    """The agent has yet to read Incus and Ceph."""
    WATCHING = "watching"
    """Healing has not taken the host out of service."""
    ALONE = "alone"
    """The host reaches no other host, and has silenced its instances on Ceph."""
    FENCED = "fenced"
    """Ceph blocks the host until it has closed its disks."""
    RETURNING = "returning"
    """The host waits until its daemons are healthy, and then returns to service."""
    FLAPPING = "flapping"
    """The host was lost too often, and waits for a day or for an operator."""
    STOPPED = "stopped"
    """No agent runs. Only a reader of the report concludes this."""
    SILENT = "silent"
    """The agent hangs, so its report is old. Only a reader of the report concludes this."""

    def __str__(self) -> str:
        return str(self.value)


class Phase(Enum):
    """The state of a member that is out of service, as the other hosts see it."""

    ABSENT = "absent"
    """The member may be alive, or an operator has evacuated it, so its instances stay where they are."""
    LOST = "lost"
    """The member has failed, and must be fenced before any of its instances moves."""
    OUT = "out"
    """The member has failed, and is evacuated and fenced, so its instances may move."""


class Report(NamedTuple):
    """A host's state and the reason for it."""

    state: HealingState
    reason: str = ""

    def __str__(self) -> str:
        return f"{self.state} {self.reason}".strip()

    @classmethod
    def parse(cls, text: str, *, old: bool) -> "Report":
        """Return the report in the text of `FILE`, which is empty if no agent runs."""
        word, _, reason = text.strip().partition(" ")
        if word and old:
            return cls(HealingState.SILENT, f"the agent hangs, and its last state ({word}) is out of date")
        try:
            return cls(HealingState(word or HealingState.STOPPED), reason)
        except ValueError:
            return cls(HealingState.STARTING, f"this version of meshctl does not know the state {word}")
