"""The cells of the table of faults for conditions that must not be treated as faults."""

import pytest

from tests.faults.table import PARTS

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating]


@pytest.mark.parametrize("name", PARTS["false_alarms"])
def test_cell(check_cell, name):
    check_cell(name)
