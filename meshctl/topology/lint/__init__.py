"""Lint rules, which find mistakes in a topology whose individual values are all well formed.

Each rule has an id, a summary and a reason, from which docs/reference/lint.md is generated. A topology with errors is
refused, while warnings are only reported. The rules are grouped into modules by subject.
"""

from meshctl.topology.lint import (
    addresses,
    bonds,
    cabling,
    capacity,
    files,
    gateway,
    images,
    instances,
    lans,
    monitoring,
    networks,
    outside,
    pools,
    projects,
    protocols,
    recipients,
    reserved,
    routers,
    site,
    storage,
    timers,
    ups,
    virtual,
    vlans,
)
from meshctl.topology.lint.rules import RULES, Rule, Severity, lint

__all__ = [
    "RULES",
    "Rule",
    "Severity",
    "addresses",
    "bonds",
    "cabling",
    "capacity",
    "files",
    "gateway",
    "images",
    "instances",
    "lans",
    "lint",
    "monitoring",
    "networks",
    "outside",
    "pools",
    "projects",
    "protocols",
    "recipients",
    "reserved",
    "routers",
    "site",
    "storage",
    "timers",
    "ups",
    "virtual",
    "vlans",
]
