"""Track how long conditions have held across the agent's checks."""

from meshctl.agent.system import System

STALE = 20
"""Seconds after which what the agent has read is too old to act on, because this host may have hung meanwhile."""


class Watch:
    """A set of timers that measure how long each condition has been true without interruption.

    The timer of a condition is reset if an iteration of the agent's loop does not report that condition.
    """

    def __init__(self, system: System) -> None:
        self._system = system
        self._since: dict[str, float] = {}
        self._before: dict[str, float] = {}
        self.began = 0.0

    def next_check(self) -> None:
        """Begin a new check. The agent calls this at the start of each iteration."""
        self._before, self._since = self._since, {}
        self.began = self._system.monotonic()

    def stale(self, read_at: float | None = None) -> bool:
        """Return whether state that was read at the given time, or when the check began, is too old to act on."""
        return self._system.monotonic() - (self.began if read_at is None else read_at) > self._system.stretched(STALE)

    def require_fresh_state(self, read_at: float | None = None) -> None:
        """Raise OSError if the state is `stale`."""
        if self.stale(read_at):
            raise OSError("the check took too long, and the cluster may have changed meanwhile")

    def lasted(self, what: str, seconds: float) -> bool:
        """Record that the condition `what` is true now, and return whether it has been true for the given duration."""
        self._since[what] = self._before.get(what, self._system.monotonic())
        return self._system.monotonic() - self._since[what] >= self._system.stretched(seconds)

    def latched(self, what: str, *, now: bool) -> bool:
        """Return whether a condition is true now, or was true in one of the consecutive checks that asked for it."""
        return (now or what in self._before) and self.lasted(what, 0)
