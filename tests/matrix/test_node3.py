"""The controller is killed in the steps of node3."""

import pytest

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating, pytest.mark.time_limit(hours=3.5)]


def test_a_repeated_bootstrap_builds_the_same_cluster(check_points):
    check_points(lambda point: point.part == "node3")
