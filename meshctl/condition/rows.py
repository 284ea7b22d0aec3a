"""Group the roles' health reports into the rows of `status`: the five layers first, and then the other subjects."""

from dataclasses import dataclass

from meshctl.condition.gather import Examination
from meshctl.contract.condition import State
from meshctl.contract.layers import LAYERS, title_of


@dataclass(frozen=True, slots=True)
class StatusRow:
    """The health of a layer, or of a subject such as the clocks."""

    title: str
    verdict: State
    """The worst verdict of the row's roles."""
    details: tuple[str, ...]
    """The summary of each role, beginning with the least healthy one."""


def status_rows(found: Examination, issues_are: str = "below") -> list[StatusRow]:
    """Return a row for each layer and each other subject that has something to report.

    `issues_are` tells the reader where the known issues stand.
    """
    roles: dict[str, list[str]] = {layer: [] for layer in LAYERS}
    for role, condition in found.conditions.items():
        if condition.detail or condition.state is not State.HEALTHY:
            roles.setdefault(title_of(role), []).append(role)
    return [_row(found, title, names, issues_are) for title, names in roles.items() if names]


def _row(found: Examination, title: str, roles: list[str], issues_are: str) -> StatusRow:
    worst_first = sorted(roles, key=lambda role: -list(State).index(found.conditions[role].state))
    details = dict.fromkeys(_detail(found, role, issues_are) for role in worst_first)
    return StatusRow(title, found.conditions[worst_first[0]].state, tuple(filter(None, details)))


def _detail(found: Examination, role: str, issues_are: str) -> str:
    """Return a role's summary. It names the role's known issues, because the figures alone may look healthy."""
    condition = found.conditions[role]
    remarks = []
    if unseen := [name for name in found.down if name in condition.nodes]:
        remarks.append(f"{', '.join(unseen)} not seen")
    if issues := dict.fromkeys(finding.issue for finding in found.findings if finding in condition.findings):
        remarks.append(f"see {', '.join(issues)} {issues_are}")
    return f"{condition.detail} ({'; '.join(remarks)})".strip() if remarks else condition.detail
