"""The table of layers in docs/explanation/layers.md matches the code."""

import re
from pathlib import Path

from meshctl.engine.discovery import discover

ROW = re.compile(r"^\| \[([a-z_]+)\]\S+ \| (-|[a-z_]+(?:, [a-z_]+)*) \| ", re.MULTILINE)


def test_the_table_has_every_role_with_what_it_needs() -> None:
    table = (Path(__file__).parents[2] / "docs/explanation/layers.md").read_text()
    listed = {name: frozenset() if needs == "-" else frozenset(needs.split(", ")) for name, needs in ROW.findall(table)}
    assert listed == {name: role.needs for name, role in discover().items()}
