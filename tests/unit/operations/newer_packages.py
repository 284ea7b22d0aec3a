"""The newer versions and the next release that apt offers in these tests."""

from dataclasses import replace
from pathlib import Path

from meshctl.operations.release_checks import Outlook
from meshctl.services.apt import offer
from meshctl.services.apt.release import release_state, upgrade_simulation
from meshctl.services.apt.sources import switch_sources

DATA = Path(__file__).parents[2] / "roles/system/data"
TOLD = (DATA / "offers.txt").read_text()
NEWER = offer(TOLD)
NOTHING = replace(NEWER, changes={}, replaced=frozenset())

STANDING_TEXT = (DATA / "release-standing.txt").read_text()
PROSPECT_TEXT = (DATA / "release-prospect.txt").read_text()
STANDING = release_state(STANDING_TEXT)
PROSPECT = upgrade_simulation(PROSPECT_TEXT)
SOURCES = switch_sources(STANDING.sources, STANDING.archives, "bookworm", "trixie")
READY = Outlook(STANDING, SOURCES, PROSPECT)
