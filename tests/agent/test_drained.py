"""A drained host starts its daemons again when, and only when, Ceph needs them."""

import pytest

from meshctl.agent import drained
from tests.fakes.system import SimulatedSystem

UNITS = ("ceph-mon@node2.service", "ceph-osd@1.service", "incus.service")
PEERS = ("fd00::1", "fd00::3")


class Drained(SimulatedSystem):
    """The host node2, which begins to shut down after `lifetime` seconds."""

    lifetime, masked_for, election = 3600, 0, 0
    lost, needs_monitor, exited, groups = (), False, False, "active+undersized+degraded"

    def __init__(self, root, **state):
        super().__init__(root)
        self.started, self.active, self.flags = [], (), ["noout", "noup"]
        vars(self).update(state)
        self.path("/run/ceph").mkdir(parents=True)
        self.path("/run/ceph/ceph-mon.node2.asok").touch()
        drained.main(self, "node2", ",".join(PEERS), *UNITS)

    @property
    def age(self):
        return self.now - SimulatedSystem.now

    def lock_is_held(self):
        return self.locked

    def reaches(self, peer):
        return peer not in self.lost

    def run(self, _systemctl, verb, *names, **_options):
        if verb == "is-active":
            return "\n".join("active" if one in {*self.active, *self.started} else "inactive" for one in names)
        if verb == "start":
            if self.age < self.masked_for:
                raise OSError("the unit is masked")
            self.started.append(names[-1])
        return "stopping" if self.age >= self.lifetime else "running"

    def ceph(self, *commands):
        assert self.age <= self.lifetime
        return [self._answer(one) for one in commands]

    def _answer(self, command):
        if "to" in command:
            self.exited &= command["prefix"] != "quorum enter"
            return {"state": "electing" if self.exited else "peon"}
        votes = UNITS[0] in {*self.active, *self.started} and not self.exited
        if (self.needs_monitor and not votes) or self.age < self.election:
            raise OSError("timed out")
        if command["prefix"] == "osd unset-group":
            self.flags.remove(command["flags"])
        return {
            "pgmap": {"pgs_by_state": [{"state_name": self.groups}]},
            "osds": [{"osd": 2, "up": 1, "public_addr": "[fd00::3]:6801/7"}],
            "crush_node_flags": {"node2": self.flags},
        }


@pytest.mark.parametrize("locked", [False, True])
@pytest.mark.parametrize(
    ("state", "reason"),
    [
        ({"lost": PEERS[1:], "needs_monitor": True}, "monitors do not answer"),
        ({"lost": PEERS[1:], "needs_monitor": True, "active": UNITS[:1], "exited": True}, "monitors do not answer"),
        ({"lost": PEERS[1:], "active": UNITS[:1]}, "host of osd.2"),
        ({"lost": PEERS[1:], "active": UNITS}, "host of osd.2"),
        ({"lost": PEERS[1:], "masked_for": 40}, "host of osd.2"),
        ({"groups": "undersized+degraded+peered"}, "peered"),
    ],
)
def test_a_second_failure_starts_each_stopped_daemon_once(tmp_path, state, reason, locked):
    host = Drained(tmp_path, locked=locked, **state)
    assert ((*host.active, *host.started), host.flags, host.exited) == (UNITS, ["noout"], False)
    assert reason in host.path(drained.REASON).read_text()
    assert host.age < 60


@pytest.mark.parametrize(
    "state",
    [
        {},
        {"election": 20},
        {"groups": "unknown"},
        {"lost": PEERS[:1]},
        {"lost": PEERS, "needs_monitor": True},
        {"lost": PEERS[1:], "needs_monitor": True, "lifetime": 3},
        {"active": UNITS, "locked": True},
    ],
    ids=["quiet", "election", "new manager", "host without OSDs", "unplugged", "shutdown", "before the drain"],
)
def test_the_host_is_left_alone(tmp_path, state):
    host = Drained(tmp_path, **state)
    assert (host.started, host.flags, host.age) == ([], ["noout", "noup"], host.lifetime)


def test_the_watch_ends_on_a_host_that_is_in_service(tmp_path):
    assert Drained(tmp_path, active=UNITS).age == 0
