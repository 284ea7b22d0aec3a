"""The alerts that a fault raises when the hosts examine the cluster."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Self


@dataclass(frozen=True, slots=True)
class Alert:
    """An alert of `roles/monitoring/templates/alerts.yaml.j2`, with the labels that name the faulty part.

    The label `host` is the host of that part, and never a host that merely reported it.
    """

    name: str
    labels: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class RaisesAlerts:
    """The base class of the faults in a health report."""

    alerts: tuple[Alert, ...] = field(default=(), kw_only=True, compare=False, repr=False)
    """The alerts of this fault. If it has none, `meshctl/condition/alerts.py` chooses one."""

    def with_alert(self, name: str, /, **labels: object) -> Self:
        """Return a copy of the fault that also raises this alert."""
        alert = Alert(name, {label: str(value) for label, value in labels.items()})
        return replace(self, alerts=(*self.alerts, alert))
