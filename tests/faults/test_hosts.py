"""The cells of the table of faults for whole hosts, their guests, Incus and meshctl's agents."""

import pytest

from tests.faults.table import PARTS

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating]


@pytest.mark.parametrize("name", PARTS["hosts"])
def test_cell(check_cell, name):
    check_cell(name)
