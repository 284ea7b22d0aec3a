"""Wait for the findings about the mesh."""

import json
import time
from typing import Any

from tests.lab.conftest import Lab


def found(lab: Lab, *layers: str) -> list[dict[str, Any]]:
    """What doctor complains about in these layers."""
    told = lab.call("--output", "json", "doctor", lab.topology, "--timeout", "60")
    return [problem for problem in json.loads(told.stdout)["problems"] if problem["layer"] in layers]


def until(lab: Lab, node: str, command: str, wanted: str, seconds: float = 30) -> None:
    """Wait until a command prints this."""
    end = time.monotonic() + seconds
    while (seen := lab.there(node, command).stdout.strip()) != wanted:
        assert time.monotonic() < end, f"{node}: {command}: {seen}"
        time.sleep(0.2)
