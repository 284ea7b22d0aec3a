"""A cluster of one lives through random events."""

import pytest

pytestmark = [pytest.mark.lab, pytest.mark.long]


def test_guests_and_their_data_survive(live):
    live("single")
