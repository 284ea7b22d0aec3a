"""The cells of the table of faults for the disks."""

import pytest

from tests.faults.table import PARTS

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating]


@pytest.mark.parametrize("name", PARTS["disks"])
def test_cell(check_cell, name):
    check_cell(name)
