"""The registry of lint rules, and the function that runs them."""

import inspect
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import StrEnum

from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath
from meshctl.topology.risks import CLUSTER_RISKS


class Severity(StrEnum):
    """The severity of a lint rule violation."""

    ERROR = "error"
    RISK = "risk"
    """A danger to data or security for which no safe value exists. The topology's `accept` can name the rule."""
    WARNING = "warning"


Hit = tuple[YamlPath, str]
Check = Callable[[Topology], Iterator[Hit]]


@dataclass(frozen=True, slots=True)
class Rule:
    """A lint rule with its summary, its reason and the function that checks it."""

    id: str
    severity: Severity
    sentence: str
    why: str
    check: Check


RULES: list[Rule] = []


def rule(severity: Severity) -> Callable[[Check], Check]:
    """Register a function as a lint rule. The rule id is the function's name with underscores replaced by hyphens.

    The docstring is published in docs/reference/lint.md. Its first line is the summary and must start with "Check". The
    remaining text is the reason.
    """

    def register(check: Check) -> Check:
        sentence, _, why = inspect.cleandoc(check.__doc__ or "").partition("\n\n")
        RULES.append(Rule(check.__name__.replace("_", "-"), severity, sentence, " ".join(why.split()), check))
        return check

    return register


def risk_names() -> list[str]:
    """Return the names that `accept` may list."""
    return sorted([*CLUSTER_RISKS, *(one.id for one in RULES if one.severity is Severity.RISK)])


def lint(topology: Topology, severity: Severity) -> list[tuple[Rule, Hit]]:
    """Run the rules of one severity, and return each violation with its rule, YAML path and message.

    The rules of accepted risks are left out.
    """
    rules = [one for one in RULES if one.severity is severity and not _is_accepted(one, topology)]
    hits = ((one, hit) for one in rules for hit in one.check(topology))
    return list(dict.fromkeys((one, (_place(topology, where), text)) for one, (where, text) in hits))


def _is_accepted(one: Rule, topology: Topology) -> bool:
    return one.severity is Severity.RISK and one.id in topology.accept


def _place(topology: Topology, where: YamlPath) -> YamlPath:
    """Return the YAML path at which to report a rule violation.

    Connections through a shared switch have no entry under `cables`, so they are reported at the `segment` key.
    """
    match where:
        case ("cables", int(index), *_) if topology.cables[index].shared:
            return ("segment",)
    return where
