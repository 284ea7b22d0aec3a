"""A wait for Ceph outlasts its deadline exactly while the copying makes progress."""

import pytest

from meshctl.errors import WaitError
from meshctl.services import copying
from tests.roles.maintenancehost import MaintenanceHost


async def wait_with(*counts):
    """Wait on a Ceph that reports these counts at successive deadlines, and is clean after the last."""
    left = list(counts)
    host = MaintenanceHost(ceph={"status": lambda _: {"pgmap": {"misplaced_objects": left.pop(0)}}})

    async def probe():
        return "backfilling" if left else ""

    await copying.wait(host, "clean placement groups", probe, seconds=0.01, every=0.001)
    return left


async def test_it_continues_while_fewer_objects_are_left():
    assert await wait_with(900, 500, 20) == []


@pytest.mark.parametrize("counts", [(900, 900, 1), (0, 1)])
async def test_it_ends_when_nothing_is_copied(counts):
    with pytest.raises(WaitError, match="backfilling"):
        await wait_with(*counts)
