"""`why` reports no incident for what the daemons of an idle cluster log in an hour.

MESHCTL_QUIET is the length of the quiet period in seconds, and MESHCTL_RELEASE is the hosts' release.
"""

import os
import time
from datetime import UTC, datetime

import pytest

from tests.lab.incidents import create_instances
from tests.lab.steps import running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating]


@pytest.fixture
def lab():
    yield from running_cluster("quiet", "--release", os.environ.get("MESHCTL_RELEASE", "trixie"))


def test_nothing_is_blamed_in_a_quiet_period(lab):
    create_instances(lab)
    time.sleep(3)  # Keep the last events of the setup out of the period.
    since = datetime.now(UTC)
    time.sleep(float(os.environ.get("MESHCTL_QUIET", "3600")))
    incidents = lab.report("why", lab.topology, "--since", since.isoformat())["incidents"]
    assert [one for one in incidents if datetime.fromisoformat(one["cause"]["at"]) >= since] == []
