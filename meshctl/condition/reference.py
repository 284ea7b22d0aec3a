"""Write the manual's list of known issues."""

from meshctl.condition.gather import known_issues
from meshctl.condition.management import LAN_PORT_DEAD

_PAGE = """# Known issues

<!-- Generated from the roles by `make docs`. Do not edit. -->

[`doctor`](../how-to/doctor.md) recognises these faults, and prints a fix for each.

| Issue | Meaning |
|---|---|
{}
## Notes

These findings are only notes (`notes` in JSON). Only `examination-overdue`, `instance-crashed` and
`instance-disk-full` send an alert.

| Note | Meaning |
|---|---|
{}"""


def _rows(*, advisory: bool) -> str:
    issues = sorted({**known_issues(), LAN_PORT_DEAD.name: LAN_PORT_DEAD}.items())
    return "".join(f"| `{name}` | {issue.summary} |\n" for name, issue in issues if issue.advisory == advisory)


def issues_page() -> str:
    return _PAGE.format(_rows(advisory=False), _rows(advisory=True))
