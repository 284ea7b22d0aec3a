"""The cells of the table of faults for NICs, cables, the router and FRR."""

import pytest

from tests.faults.table import PARTS

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating]


@pytest.mark.parametrize("name", PARTS["network"])
def test_cell(check_cell, name):
    check_cell(name)
