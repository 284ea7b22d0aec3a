"""The manual lists every alert."""

from pathlib import Path

from meshctl.roles.monitoring.reference import alerts_page
from tests.roles import golden

PAGE = Path(__file__).parents[3] / "docs/reference/alerts.md"


def test_the_page_is_current():
    assert PAGE.read_text() == alerts_page(golden.topology("triangle")), "run `make docs`"


def test_an_alert_is_listed_under_its_source_with_its_labels():
    examined, _, measured = alerts_page(golden.topology("triangle")).partition("## From metrics")
    assert "| `known-issue` | warning | ISSUE on HOST: EVIDENCE |" in examined
    assert "| `host-down` | critical | HOST does not answer |" in measured
