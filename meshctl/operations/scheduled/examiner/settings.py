"""What an examiner must know before it loads the topology. `roles/timers/examiner.py` writes it."""

import json
from dataclasses import dataclass
from typing import Self


@dataclass(frozen=True)
class Settings:
    """The settings of one host's examiner."""

    host: str
    examiners: list[str]
    """The hosts that can examine, in the order of their precedence."""
    exporters: list[str]
    """The address and port of each host's exporter."""
    timeout_factor: float
    """The value of `timeouts.slow`."""

    @classmethod
    def parse(cls, text: str) -> Self:
        return cls(**json.loads(text))
