"""Ceph's own read lease applies while a disk stalls, and the short one returns afterwards."""

import pytest

from meshctl.agent.failover.disk_stalls import PERIOD
from meshctl.agent.failover.lease_fallback import HOLD, NEW_MAP, REVIEW, LeaseFallback
from meshctl.services.ceph.read_lease import FALLBACK, SHORT
from tests.fakes.ceph import World
from tests.fakes.system import SimulatedSystem

SHORT_LEASE = {(SHORT.who, SHORT.name): SHORT.value}
LONG_LEASE = {**SHORT_LEASE, (FALLBACK.who, FALLBACK.name): FALLBACK.value}


class OsdHost(SimulatedSystem):
    """A host with a crashed, a starting and a running OSD. `applied` is the configuration at the latest OSD map."""

    def __init__(self, root):
        super().__init__(root)
        self.path("/run/ceph").mkdir(parents=True)
        for number in range(3):
            self.path(f"/run/ceph/ceph-osd.{number}.asok").touch()
        self.world, self.applied = World(config=dict(SHORT_LEASE)), SHORT_LEASE
        self.commits, self.syncs = {"avgcount": 0, "sum": 0}, {"sum": 0}
        self.sessions, self.times_out = 0, ""
        self.agent = LeaseFallback(self, "node2")
        self.agent.check()

    def ceph_daemon(self, daemon, _command):
        if daemon == "osd.0":
            raise ConnectionRefusedError
        counters = {"commit_lat": self.commits, "state_prepare_lat": self.commits, "kv_sync_lat": self.syncs}  # Ceph 16
        return [{} if daemon == "osd.1" else {"bluestore": counters}]

    def ceph(self, *commands):
        self.sessions += 1
        answers = [
            getattr(self.world, "on_" + one["prefix"].replace(" ", "_").replace("-", "_"))(one) for one in commands
        ]
        if commands[0]["prefix"] == self.times_out:
            self.times_out = ""
            raise TimeoutError
        if NEW_MAP in commands:
            self.applied = dict(self.world.config)
        return answers

    def write(self, times, commit=3, sync=3, pause=1):
        for _ in range(times):
            self.sleep(pause)
            self.commits["avgcount"] += 100
            self.commits["sum"] += 100 * commit
            self.syncs["sum"] += sync
            self.agent.check()


@pytest.fixture
def host(tmp_path):
    return OsdHost(tmp_path)


@pytest.mark.parametrize(("commit", "sync"), [(2, 0.1), (0.1, 3)], ids=["slow commits", "one long sync"])
def test_the_third_stall_restores_the_stock_lease(host, commit, sync):
    host.write(2, commit, sync)
    assert host.applied == SHORT_LEASE
    host.write(1, commit, sync)
    assert host.applied == LONG_LEASE


def test_a_busy_disk_keeps_the_short_lease_and_causes_no_queries(host):
    host.write(REVIEW, commit=1, sync=1)
    assert (host.applied, host.sessions) == (SHORT_LEASE, 1)


def test_rare_stalls_keep_the_short_lease(host):
    host.write(10, pause=PERIOD / 2)
    assert host.applied == SHORT_LEASE


def test_any_agent_ends_the_fallback_two_days_after_the_latest_report(host):
    for _ in range(2):
        host.write(3)
        host.sleep(HOLD - REVIEW)
        LeaseFallback(host, "node1").check()
        assert host.applied == LONG_LEASE
    host.sleep(REVIEW)
    LeaseFallback(host, "node1").check()
    assert host.applied == SHORT_LEASE


@pytest.mark.parametrize("prefix", ["config-key set", "config-key dump", "config set", "osd set"])
def test_the_fallback_continues_after_a_timeout(host, prefix):
    host.times_out = prefix
    with pytest.raises(TimeoutError):
        host.write(3)
    host.agent.check()
    assert host.applied == LONG_LEASE


@pytest.mark.parametrize(
    "config", [{}, {("osd", SHORT.name): "0.3"}, {**SHORT_LEASE, (FALLBACK.who, SHORT.name): "0.3"}]
)
def test_only_the_short_lease_is_overridden(host, config):
    host.world.config = dict(config)
    host.write(3)
    assert host.world.config == config
