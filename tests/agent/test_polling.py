"""Only very slow hosts run their frequent checks less often."""

import pytest

from meshctl.agent.system import System


@pytest.mark.parametrize(("slow", "seconds"), [(1, 2), (6, 2), (30, 10)])
def test_the_interval_grows_only_beyond_a_factor_of_six(slow, seconds):
    assert System(slow).polling_interval(2) == seconds
