"""Parts of three PCs pause for an hour, and the owner runs no command."""

import pytest

from tests.life.rough_hour import rough_life

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating, pytest.mark.alone]


def test_no_guest_or_daemon_is_restarted(seed, pytestconfig):
    rough_life(seed, minutes=60).run(keep=pytestconfig.option.keep, resume=pytestconfig.option.resume)
