"""Prometheus' text format."""

from collections.abc import Mapping
from typing import Any

Settings = Mapping[str, Any]
"""What the role has written for this host (`exporter` in files.py)."""

_ESCAPED = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n"})


def sample(name: str, value: float, /, **labels: object) -> str:
    """One line."""
    pairs = ",".join(f'{key}="{str(text).translate(_ESCAPED)}"' for key, text in labels.items())
    return f"meshctl_{name}{{{pairs}}} {float(value)}\n"
