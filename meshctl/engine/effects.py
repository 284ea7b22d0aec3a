"""The record of the steps whose changes can affect later steps, such as the smoke test."""

from collections.abc import Iterator
from contextlib import contextmanager


class Effects:
    """The steps that have changed something, apart from the changes that their roles declare as harmless."""

    def __init__(self) -> None:
        self._changed: set[str] = set()
        self._harmless: set[str] = set()
        self._in_harmless_part: set[str] = set()

    def record_change(self, step_id: str) -> None:
        """Record that a step has changed something."""
        if step_id not in self._in_harmless_part:
            self._changed.add(step_id)

    def forget(self, step_id: str) -> None:
        """Forget the changes of a step whose dry run is repeated."""
        self._changed.discard(step_id)

    def declare_harmless(self, step_id: str) -> None:
        """Ignore all changes of a step."""
        self._harmless.add(step_id)

    @contextmanager
    def harmless_part(self, step_id: str) -> Iterator[None]:
        """Ignore the changes that a step makes inside the block."""
        self._in_harmless_part.add(step_id)
        try:
            yield
        finally:
            self._in_harmless_part.discard(step_id)

    def among(self, step_ids: frozenset[str]) -> frozenset[str]:
        """Return those of the given steps whose changes count."""
        return (step_ids & self._changed) - self._harmless
