"""The newer versions that apt offers in these tests."""

from pathlib import Path

from meshctl.services.apt import offer

TOLD = (Path(__file__).parents[2] / "roles/system/data/offers.txt").read_text()
NEWER = offer(TOLD)
