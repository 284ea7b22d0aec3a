"""Tables fit the terminal without losing a cell, and summaries count what is there."""

from pathlib import Path

import pytest

from meshctl.cli.view.hardware import hardware_summary
from meshctl.cli.view.tables import columns, fitted_rows
from meshctl.topology import loads

TOPOLOGIES = Path(__file__).parents[3] / "topologies"
ROWS = [
    ["NODE", "PATH", "SUBJECT", "EXPIRES", ""],
    ["here", "/home/owner/.local/state/meshctl/home/ca.pem", "meshctl CA of home", "2036-01-01", ""],
    ["node1", "/etc/ovn/cert.pem", "node1", "2027-01-10", "expiring"],
]


@pytest.mark.parametrize("width", [None, 95])
def test_a_pipe_and_a_wide_terminal_get_one_line_for_each_row(width):
    lines = [
        "  NODE   PATH                                          SUBJECT             EXPIRES",
        "  here   /home/owner/.local/state/meshctl/home/ca.pem  meshctl CA of home  2036-01-01",
        "  node1  /etc/ovn/cert.pem                             node1               2027-01-10  expiring",
    ]
    assert fitted_rows(ROWS, width) == lines
    assert columns(ROWS) == "\n".join(lines)


def test_the_widest_column_moves_below_its_row():
    assert fitted_rows(ROWS, 80) == [
        "  NODE   SUBJECT             EXPIRES",
        "  here   meshctl CA of home  2036-01-01\n    path: /home/owner/.local/state/meshctl/home/ca.pem",
        "  node1  node1               2027-01-10  expiring\n    path: /etc/ovn/cert.pem",
    ]


@pytest.mark.parametrize("width", [1, 20, 40, 94])
def test_no_cell_is_lost_at_any_width(width):
    texts = fitted_rows(ROWS, width)
    assert all(cell in text for row, text in zip(ROWS[1:], texts[1:], strict=True) for cell in row)
    assert all(len(text.partition("\n")[0]) <= max(width, len("  node1")) for text in texts)


@pytest.mark.parametrize(
    ("name", "more", "summary"),
    [
        ("triangle", "", "3 hosts, 3 cables, 3 disks"),
        ("switched", "", "3 hosts, 1 switch, 3 disks"),
        ("triangle", "segment: {nic: eth0}", "3 hosts, 3 cables, 1 switch, 3 disks"),
    ],
)
def test_connections_through_a_switch_are_no_cables(name, more, summary):
    assert hardware_summary(loads((TOPOLOGIES / f"{name}.yaml").read_text() + more, Path("t.yaml"))) == summary
