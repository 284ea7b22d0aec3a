"""The certificate as one HTML page that needs nothing else: the topology as a picture, links coloured by verdict."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any

from meshctl.services.pages import Picture, environment, picture

from .facts import LinkFacts, Measured
from .text import figures, nics, outcome, pool_told, title, told
from .verdicts import Check, Verdict, of_cable, worst


def page(measured: Measured, checks: Sequence[Check], when: datetime) -> str:
    """The whole page. Every text in it is escaped."""
    values: dict[str, Any] = {
        "cluster": measured.topology.cluster,
        "title": title(checks),
        "verdict": worst(checks),
        "when": f"{when:%Y-%m-%d %H:%M:%S %Z}",
        "picture": drawn(measured, checks),
        "links": [(link, measured.topology.cables[link.cable], worst(of_cable(checks, link.cable)))
                  for link in measured.links],
        "cuts": [(cut, measured.topology.cables[cut.cable]) for cut in measured.cuts or ()],
        "clocks": measured.clocks,
        "disks": measured.disks or (),
        "told": told,
        "pools": [(pool.name, pool_told(pool, measured.pools.link)) for pool in measured.pools.pools]
                 if measured.pools else [],
        "wrong": [check for check in checks if check.verdict is not Verdict.PASS],
        "checks": checks,
        "figures": figures,
        "nics": nics,
        "outcome": outcome,
    }  # fmt: skip
    return environment(__package__).get_template("page.html.j2").render(values)


def drawn(measured: Measured, checks: Sequence[Check]) -> Picture:
    """Every cable with its verdict, and what its slower direction carries."""
    cables = {link.cable: _said(link, worst(of_cable(checks, link.cable))) for link in measured.links}
    return picture(measured.topology, cables, {})


def _said(link: LinkFacts, verdict: Verdict) -> tuple[str, str]:
    rates = [way.throughput.mbit for way in link.ways]
    known = [rate for rate in rates if rate is not None]
    return verdict, f"{min(known):.0f} Mbit/s" if link.answers and len(known) == len(rates) else str(verdict)
