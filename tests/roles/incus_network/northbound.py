"""The northbound database of a new cluster."""

from pathlib import Path

DATA = Path(__file__).parent / "data"
NORTHBOUND = (DATA / "northbound.txt").read_text()
