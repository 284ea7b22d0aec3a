"""Write the manual's list of alerts."""

import re
from collections.abc import Mapping
from typing import Any

from meshctl.topology import Topology

from .rules import alerts

_PAGE = """# Alerts

<!-- Generated from roles/monitoring/templates/alerts.yaml.j2 by `make docs`. Do not edit. -->

With `monitoring`, the hosts [send these alerts](../how-to/alerts.md). Each message also says what is at risk and what
to do. A word in capitals stands for the label of that name, or for the evidence of the check.

## From examinations

These alerts need the [examiner](../how-to/alerts.md#examinations).

| Alert | Severity | Summary |
|---|---|---|
{}
## From metrics

These alerts also work without the examiner.

| Alert | Severity | Summary |
|---|---|---|
{}"""

_LABEL = re.compile(r"<(\w+)>")
_EVIDENCE = re.compile(r"\{\{.*\}\}")


def _row(name: str, alert: Mapping[str, Any]) -> str:
    summary = _EVIDENCE.sub("<evidence>", alert["summary"])
    summary = _LABEL.sub(lambda label: label[1].upper(), summary)
    return f"| `{name}` | {'critical' if alert.get('critical') else 'warning'} | {summary} |\n"


def alerts_page(topology: Topology) -> str:
    """Return the page with the alerts of a topology."""
    definitions = sorted(alerts(topology).items())
    examined = (_row(name, alert) for name, alert in definitions if "select" in alert)
    measured = (_row(name, alert) for name, alert in definitions if "select" not in alert)
    return _PAGE.format("".join(examined), "".join(measured))
