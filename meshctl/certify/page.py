"""Format the certification report as a self-contained HTML page with a diagram of the links."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any

from meshctl.services.pages import Picture, environment, picture

from .facts import LinkFacts, Measured
from .text import disk_lines, figures, governor_line, loss_lines, nics, outcome, overlay_line, pool_lines, title
from .verdicts import Check, Verdict, cable_checks, worst


def page(measured: Measured, checks: Sequence[Check], when: datetime) -> str:
    """Render the HTML report, escaping all text."""
    values: dict[str, Any] = {
        "cluster": measured.topology.cluster,
        "title": title(checks),
        "verdict": worst(checks),
        "when": f"{when:%Y-%m-%d %H:%M:%S %Z}",
        "picture": link_diagram(measured, checks),
        "links": [(link, measured.topology.cables[link.cable], worst(cable_checks(checks, link.cable)))
                  for link in measured.links],
        "cuts": [(cut, measured.topology.cables[cut.cable]) for cut in measured.cuts or ()],
        "clocks": measured.clocks,
        "disks": measured.disks or (),
        "disk_lines": disk_lines,
        "pools": [(pool.name, pool_lines(pool, measured.pools.link)) for pool in measured.pools.pools]
                 if measured.pools else [],
        "governor": measured.pools and measured.pools.governor and governor_line(measured.pools.governor),
        "overlay": [(str(way), overlay_line(way)) for way in measured.overlay or ()],
        "losses": [(loss.node, loss_lines(loss)) for loss in measured.host_losses or ()],
        "wrong": [check for check in checks if check.verdict is not Verdict.PASS],
        "checks": checks,
        "figures": figures,
        "nics": nics,
        "outcome": outcome,
    }  # fmt: skip
    return environment(__package__).get_template("page.html.j2").render(values)


def link_diagram(measured: Measured, checks: Sequence[Check]) -> Picture:
    """Return a diagram that labels each cable with its test result and the throughput of its slower direction."""
    cables = {link.cable: _link_label(link, worst(cable_checks(checks, link.cable))) for link in measured.links}
    return picture(measured.topology, cables, {})


def _link_label(link: LinkFacts, verdict: Verdict) -> tuple[str, str]:
    rates = [way.throughput.mbit for way in link.ways]
    known = [rate for rate in rates if rate is not None]
    return verdict, f"{min(known):.0f} Mbit/s" if link.answers and len(known) == len(rates) else str(verdict)
