"""A wait for Ceph outlasts its deadline exactly while the copying makes progress, and says how far it is."""

from dataclasses import replace
from itertools import count

import pytest

from meshctl.agent import reserved
from meshctl.errors import WaitError
from meshctl.services.ceph.copying import Copying
from tests.clusters import cluster_of
from tests.fakes.maintenance_host import MaintenanceHost
from tests.roles import golden


async def wait_with(*counts, seconds=0.01, clock=lambda: 0):
    """Wait on a Ceph that reports these counts in turn, and is clean after the last. Returns what was told and seen."""
    left, told, passive = list(counts), [], []
    host = MaintenanceHost(ceph={"status": lambda _: {"pgmap": {"misplaced_objects": left.pop(0)}}})
    cluster = replace(cluster_of(golden.topology("triangle"), {"node1": host}), progress=told.append)

    async def probe():
        passive.append(not cluster.reservations.current)
        return "backfilling" if left else ""

    async with cluster.reservations.reserve(reserved.host("node1")):
        await Copying(cluster, host, "clean placement groups", probe, every=0.001, clock=clock).wait(seconds)
    return told, [passive[0], passive[-1], not cluster.reservations.current]


async def test_it_continues_while_fewer_objects_are_left_and_lets_healing_work_meanwhile():
    assert await wait_with(900, 500, 20) == ([], [False, True, False])


async def test_it_tells_the_time_left():
    told, _ = await wait_with(900, 800, seconds=60, clock=count(step=60).__next__)
    assert told == ["Ceph has 900 objects to copy", "Ceph has 800 objects to copy, about 16 min left"]


@pytest.mark.parametrize("counts", [(900, 900, 1), (0, 1)])
async def test_it_ends_when_nothing_is_copied(counts):
    with pytest.raises(WaitError, match="backfilling"):
        await wait_with(*counts)
