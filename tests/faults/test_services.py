"""The cells of the table of faults for CephFS, S3 and monitoring."""

import pytest

from tests.faults.table import PARTS

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating]


@pytest.mark.parametrize("name", PARTS["services"])
def test_cell(check_cell, name):
    check_cell(name)
