"""The tutorial's three PCs live through random events."""

import pytest

pytestmark = [pytest.mark.lab, pytest.mark.long]


def test_guests_and_their_data_survive(live):
    live("pcs", "--pc")
