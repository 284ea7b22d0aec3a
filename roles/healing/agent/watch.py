"""Conditions that count only when they last."""

import time


class Watch:
    """Times are stretched by `slow`. What is not asked about in one look starts from zero in the next."""

    def __init__(self, slow: float) -> None:
        self._slow = slow
        self._since: dict[str, float] = {}
        self._before: dict[str, float] = {}

    def next_look(self) -> None:
        """Called before each."""
        self._before, self._since = self._since, {}

    def lasted(self, what: str, seconds: float) -> bool:
        """Whether something that holds now has held at every look for so long."""
        self._since[what] = self._before.get(what, self.running())
        return self.running() - self._since[what] >= self.stretched(seconds)

    def stretched(self, seconds: float) -> float:
        """As long as it is on these hosts."""
        return seconds * self._slow

    def running(self) -> float:
        """Seconds that never jump."""
        return time.monotonic()

    def date(self) -> float:
        """Seconds as other hosts count them."""
        return time.time()
