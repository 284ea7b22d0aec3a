"""No cell of the table of faults is left without a file that runs it."""

from pathlib import Path

from tests.faults.table import CELLS, PARTS


def test_each_cell_belongs_to_one_file():
    assert sorted(name for names in PARTS.values() for name in names) == sorted(CELLS)
    for part in PARTS:
        assert f'PARTS["{part}"]' in Path(__file__).with_name(f"test_{part}.py").read_text()
