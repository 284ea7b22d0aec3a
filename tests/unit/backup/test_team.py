"""How the hosts share the transfers of a backup."""

import asyncio

import pytest

from meshctl.backup.repository.access import Access
from meshctl.backup.repository.team import Team
from meshctl.backup.repository.workers import TaskError
from meshctl.host.fake import FakeHost


class Hosts:
    """Three workers. `fault` returns the error of a host for a disk, or nothing."""

    def __init__(self, fault, limit=0):
        self.tried, self.running, self.most = [], 0, 0
        self.team = Team({name: FakeHost(name) for name in "abc"}, Access("/mnt/nas", limit=limit))
        for worker in self.team.workers:
            worker.call = lambda task, *_, host=worker.name, **given: self._call(task, host, given, fault)

    async def _call(self, task, host, given, fault):
        if task == "command":
            return ""
        self.tried.append(host)
        self.running += 1
        await asyncio.sleep(0)
        self.most, self.running = max(self.most, self.running), self.running - 1
        if message := fault(host, given["disk"]):
            raise TaskError(host, message)
        return host

    async def save(self, count):
        transfers = (self.team.transfer("save_disk", bool, "", {"disk": disk}) for disk in range(count))
        return await asyncio.gather(*transfers, return_exceptions=True)


@pytest.mark.parametrize(("limit", "most"), [(0, 3), (1000, 1)])
async def test_disks_are_saved_at_once_unless_they_share_a_limit(limit, most):
    await (hosts := Hosts(lambda *_: "", limit)).save(6)
    assert hosts.most == most


async def test_a_host_that_ceph_has_blocked_costs_no_disk():
    assert set(await Hosts(lambda host, _: host == "a" and "blocklisted").save(9)) == {"b", "c"}


async def test_a_bad_disk_is_tried_twice_and_costs_no_other():
    results = await (hosts := Hosts(lambda _, disk: disk == 0 and "unreadable")).save(4)
    assert ([isinstance(one, TaskError) for one in results], len(hosts.tried)) == ([True, False, False, False], 5)


async def test_a_full_destination_is_not_tried_for_every_disk():
    results = await (hosts := Hosts(lambda *_: "no space left on device")).save(60)
    assert (len(set(results)), hosts.tried) == (1, ["a", "b", "c"])
