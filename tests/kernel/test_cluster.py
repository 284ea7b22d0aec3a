"""One host of a cluster runs Debian's kernel, and is cut off, paused, crashed and replaced."""

import pytest

from tests.kernel import building, fencing, hardware, power, replacing, restoring, stalling
from tests.kernel.cluster import running_cluster
from tests.qemu import MARKS, ROOT, empty_directory

pytestmark = [*MARKS, pytest.mark.stages, pytest.mark.time_limit(hours=3.5)]

STAGES = (
    *(building.bootstrap, building.guests, restoring.backup),
    *(fencing.switch, fencing.cut, fencing.pause, fencing.without_healing),
    *(hardware.partition_label, hardware.apparmor, hardware.clock, hardware.time_server, hardware.vlan),
    *(stalling.stall, power.shutdown, power.panic, power.hang),
    *(hardware.encrypted_osd, replacing.moved_disk, replacing.running_machine),
)


@pytest.fixture(scope="module")
def cluster():
    with running_cluster(empty_directory(ROOT / "build/kernel")) as cluster:
        yield cluster


@pytest.mark.parametrize("stage", STAGES)
def test_stage(cluster, stage):
    """Each stage makes its own assertions, and returns a line with its figures."""
    cluster.say(stage(cluster))
