"""Conclusions from a health check: which failures the cluster can tolerate, and which problems are root causes."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from meshctl.condition.gather import Examination
from meshctl.condition.margin import Reason, cable_may_fail, margin, may_fail, survival
from meshctl.contract.condition import Condition, Finding, State, is_majority
from meshctl.contract.layers import LAYERS, title_of
from meshctl.contract.role import Problem
from meshctl.engine.discovery import discover, roots


@dataclass(frozen=True)
class Prognosis:
    """The number of host failures that the cluster tolerates, and any reasons why it needs each host and cable."""

    hosts: int
    nodes: Mapping[str, Sequence[Reason]]
    cables: Mapping[str, Sequence[Reason]]
    is_known: bool = True
    """Whether the reasons are facts. If answers are missing, they only say why maintenance must wait."""

    def __str__(self) -> str:
        return f"it {self.predicate}"

    @property
    def predicate(self) -> str:
        """The rest of a sentence that begins with "The cluster"."""
        if not self.is_known:
            return "has an unknown failure margin"
        free = [name for name, reasons in self.nodes.items() if not reasons]
        if self.hosts or not free:
            return survival(self.hosts)
        needed = [name for name in self.nodes if name not in free]
        return f"survives the loss of {' or '.join(free)}, but needs {' and '.join(needed)}"


def prognosis(found: Examination) -> Prognosis:
    """Calculate for each working host and cable whether the cluster can tolerate its failure."""
    facts, topology = found.facts, found.topology
    alive = [name for name in (node.name for node in topology.nodes) if name in facts.up]
    whole = [
        index
        for index, cable in enumerate(topology.cables)
        if index not in facts.dead_cables and {cable.a.node, cable.b.node} <= facts.up
    ]
    spare = margin(facts)
    return Prognosis(
        spare,
        {name: may_fail(facts, name) for name in alive},
        {str(topology.cables[index]): cable_may_fail(facts, index) for index in whole},
        is_known=spare > 0 or not (facts.late or found.timed_out) or _has_lost_spare_voters(found),
    )


def _has_lost_spare_voters(found: Examination) -> bool:
    """Return whether the hosts that are down alone prove that no other voter may fail."""
    voters = [node.name for node in found.topology.voters]
    running = [name for name in voters if name not in found.down]
    return not is_majority(running[1:], voters)


def problems_by_cause(found: Examination) -> tuple[list[tuple[str, Problem]], list[tuple[str, Problem]]]:
    """Split the problems into root causes (in the lowest unhealthy roles) and consequences (in dependent roles)."""
    others = list(problems(found))
    if any(finding.root_cause for finding in found.findings):
        return [], others
    lowest = roots({role for role, _ in others}, discover())
    return [one for one in others if one[0] in lowest], [one for one in others if one[0] not in lowest]


def merge_advisories(advisories: Iterable[Finding]) -> list[Finding]:
    """Merge diagnostic notes that differ only in their host into one note that lists all affected hosts."""
    hosts: dict[Finding, list[str]] = {}
    for finding in advisories:
        hosts.setdefault(replace(finding, host=""), []).append(finding.host)
    return [replace(finding, host=", ".join(names)) for finding, names in hosts.items()]


def problems(found: Examination) -> Iterator[tuple[str, Problem]]:
    """Yield each distinct problem with its role, omitting problems about unreachable hosts."""
    reported = set()
    for role, condition in found.conditions.items():
        for problem in (*condition.problems, *_unexplained_problems(role, condition)):
            about_absent = any(re.search(rf"\b{name}\b", problem.what) for name in found.unreachable)
            # Several hosts can report one fault, but each silent daemon is a fault of its own host.
            fault = (problem.what, problem.seen, problem.host if problem.cause else "")
            if not about_absent and fault not in reported:
                reported.add(fault)
                yield role, problem


def _unexplained_problems(role: str, condition: Condition) -> Iterator[Problem]:
    """Yield a problem for each host on which the role is broken although no cause was reported.

    This happens, for example, when a daemon's socket is missing.
    """
    explained = {one.host for one in condition.problems} | {one.host for one in condition.findings}
    subject = title_of(role) if title_of(role) in LAYERS else f"the role {role}"
    for name, part in condition.nodes.items():
        if part.state is State.BROKEN and name not in explained:
            yield Problem(name, f"{subject} is broken on {name}", "", part.detail)
