"""Formatting of metrics in the Prometheus text format."""

from collections.abc import Mapping
from typing import Any

Settings = Mapping[str, Any]
"""The exporter's settings for this host, as written by `_exporter` in roles/monitoring/files.py."""

_ESCAPED = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n"})


def sample(name: str, value: float, /, **labels: object) -> str:
    """Format one metric sample as a line of text, adding the prefix `meshctl_` to its name."""
    pairs = ",".join(f'{key}="{str(text).translate(_ESCAPED)}"' for key, text in labels.items())
    return f"meshctl_{name}{{{pairs}}} {float(value)}\n"
