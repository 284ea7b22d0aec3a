"""Show how many bytes the transfers of a run have copied, how fast, and how long the rest will take."""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from meshctl.agent.sizes import format_size

from .workers import Listener

_MINUTE, _HOUR = 60, 3600


@dataclass
class Progress:
    """The bytes of each transfer. A total is an estimate until its transfer has begun."""

    show: Callable[[str], object]
    clock: Callable[[], float] = time.monotonic
    totals: dict[object, int] = field(default_factory=dict)
    _done: dict[object, int] = field(default_factory=dict)
    _began: float = 0
    _shown: float = 0

    def listener(self, name: object) -> Listener:
        self._began = self._began or self.clock()

        def listen(event: Mapping[str, Any]) -> None:
            self._done[name] = event.get("done", self._done.get(name, 0))
            self.totals[name] = max(self._done[name], event.get("total", self.totals.get(name, 0)))
            now = self.clock()
            if now - max(self._shown, self._began) >= min(_MINUTE, max(5, (now - self._began) / 20)):
                self._shown = now
                self.show(str(self))

        return listen

    def finish(self, name: object) -> None:
        self.totals[name] = self._done.get(name, 0)

    def __str__(self) -> str:
        done, total = sum(self._done.values()), sum(self.totals.values())
        if not done:
            return "no data has been copied yet"
        rate = done / max(1, self.clock() - self._began)
        left = (total - done) / rate
        shown = (
            f"{left / _HOUR:.1f} h"
            if left >= _HOUR
            else f"{left / _MINUTE:.0f} min"
            if left >= _MINUTE
            else f"{left:.0f} s"
        )
        return f"{format_size(done)} of {format_size(total)} at {format_size(rate)}/s, about {shown} left"
