"""Lint rules for the list of accepted risks."""

import difflib
from collections.abc import Iterator

from meshctl.topology.lint.rules import Hit, Severity, risk_names, rule
from meshctl.topology.model import Topology


@rule(Severity.ERROR)
def accepted_risk(topology: Topology) -> Iterator[Hit]:
    """Check that each name in `accept` is the name of a risk.

    A misspelt name would accept nothing. Errors cannot be accepted, and warnings need not be.
    """
    known = risk_names()
    for index, name in enumerate(topology.accept):
        if name not in known:
            close = difflib.get_close_matches(name, known, n=1)
            hint = f"did you mean {close[0]!r}?" if close else f"the risks are {', '.join(known)}"
            yield ("accept", index), f"there is no risk called {name!r}; {hint}"
