"""Parts of three PCs pause again and again, and the owner runs no command.

`MESHCTL_ROUGH_MINUTES=60` runs the whole hour instead of its beginning.
"""

import os

import pytest

from tests.life.rough_hour import rough_life

pytestmark = [pytest.mark.lab, pytest.mark.long]

MINUTES = int(os.environ.get("MESHCTL_ROUGH_MINUTES", "25"))
"""In 25 minutes, each kind of event happens at least twice, and some disk pauses more than once."""


def test_no_guest_or_daemon_is_restarted(seed, pytestconfig):
    rough_life(seed, MINUTES).run(keep=pytestconfig.option.keep, resume=pytestconfig.option.resume)
