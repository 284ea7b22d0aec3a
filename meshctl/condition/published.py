"""The result of an examination as a JSON document, which the hosts publish for the alerts and the status page.

The exporter and the other examiners read its keys `cluster`, `examiner`, `majority`, `seconds` and `alerts`, even if
they belong to another release. The remaining keys follow the classes of this release.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Self

from pydantic import AwareDatetime, BaseModel

from meshctl.condition.alerts import LOGIN_ADVICE, ExaminedAlert
from meshctl.condition.gather import Examination
from meshctl.condition.page import page
from meshctl.condition.prognosis import Prognosis, problems_by_cause, prognosis
from meshctl.condition.timeline.model import Timeline
from meshctl.contract.activity import Event, Fact, Instance, LastBackup, StorageTrend, Traffic, Usage
from meshctl.contract.condition import Condition, is_late
from meshctl.errors import HostError, LoginStalledError
from meshctl.host.clusterlock import Shown
from meshctl.topology import Topology


class Fault(BaseModel, frozen=True):
    """A reason why `doctor` does not call the cluster healthy. It has an `issue`, or a role's name in `layer`."""

    issue: str = ""
    layer: str = ""
    host: str
    evidence: str
    fix: str


class Absence(BaseModel, frozen=True):
    """The reason why a host could not be examined."""

    message: str
    advice: str
    is_late: bool = False

    @classmethod
    def of(cls, error: HostError) -> Self:
        return cls(message=error.message, advice=error.advice, is_late=is_late(error))

    def error(self, host: str) -> HostError:
        return (LoginStalledError if self.is_late else HostError)(host, self.message, advice=self.advice)


class Published(BaseModel, frozen=True):
    """One examination, with everything that the status page shows."""

    cluster: str
    time: AwareDatetime
    examiner: str
    majority: bool
    """Whether the examiner reached a majority of the voters."""
    seconds: float
    verdict: str
    faults: tuple[Fault, ...]
    margin: Prognosis
    layers: dict[str, Condition]
    unreachable: dict[str, Absence]
    locks: dict[str, Shown]
    traffic: tuple[Traffic, ...]
    instances: tuple[Instance, ...]
    events: tuple[Event, ...]
    unread: dict[str, str]
    overload: str
    timeline: Timeline | None = None
    alerts: tuple[ExaminedAlert, ...] = ()
    figures: tuple[Usage | StorageTrend | LastBackup, ...] = ()

    @classmethod
    def of(
        cls,
        found: Examination,
        examiner: str,
        now: datetime,
        timeline: Timeline | None = None,
        alerts: Sequence[ExaminedAlert] = (),
    ) -> Self:
        """Return the document for an examination that the host `examiner` has made."""
        return cls(
            cluster=found.topology.cluster,
            time=now,
            examiner=examiner,
            majority=found.has_majority,
            seconds=round(found.seconds, 3),
            verdict=found.state,
            faults=tuple(faults(found)),
            margin=prognosis(found),
            layers={name: _without_margin_inputs(report) for name, report in found.conditions.items()},
            unreachable={name: Absence.of(error) for name, error in found.unreachable.items()},
            locks=dict(found.locks),
            traffic=tuple(fact for fact in found.activity if isinstance(fact, Traffic)),
            instances=tuple(fact for fact in found.activity if isinstance(fact, Instance)),
            events=tuple(fact for fact in found.activity if isinstance(fact, Event)),
            unread=dict(found.unread),
            overload=found.overload,
            timeline=timeline,
            alerts=tuple(alerts),
            figures=tuple(fact for fact in found.activity if isinstance(fact, Usage | StorageTrend | LastBackup)),
        )

    def examination(self, topology: Topology) -> Examination:
        """Return the examination. Its failure margin cannot be calculated again, and is in `margin`."""
        errors = {name: one.error(name) for name, one in self.unreachable.items()}
        activity: tuple[Fact, ...] = (*self.traffic, *self.instances, *self.events, *self.figures)
        return Examination(
            topology, self.layers, errors, self.locks, self.seconds, activity, self.unread, self.overload
        )

    def page(self, topology: Topology) -> str:
        """Render the status page, as `status --html` would have at the time of the examination."""
        return page(self.examination(topology), self.time, self.timeline, self.margin)


def _without_margin_inputs(report: Condition) -> Condition:
    """Drop the functions and the long list of placement groups, which serve only to calculate the margin."""
    return replace(report, placement=(), lacks=None, successors=None)


def faults(found: Examination) -> Iterator[Fault]:
    """Yield the unreachable hosts, the known issues, and the failed checks that no lower role explains."""
    for name, error in found.down.items():
        yield Fault(layer="ssh", host=name, evidence=error.message, fix=LOGIN_ADVICE)
    for finding in found.findings:
        yield Fault(issue=finding.issue, host=finding.host, evidence=finding.evidence, fix=finding.fix)
    causes, _ = problems_by_cause(found)
    for role, problem in causes:
        evidence = f"{problem.what}: {problem.seen}" if problem.seen else problem.what
        yield Fault(layer=role, host=problem.host or found.topology.cluster, evidence=evidence, fix=problem.advice)
