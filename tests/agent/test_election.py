"""Only the first round of the winning monitor is short, and no failure leaves the short timeout behind."""

import json
import socket

import pytest

from meshctl.agent.failover import election
from meshctl.agent.system import System
from tests.fakes.system import SimulatedSystem

NAMES = ("node1", "node2", "node3", "node4", "node5")


class MonitorHost(SimulatedSystem):
    """The host node2. `timeout` has the values of `mon_election_timeout` by their source, in rising precedence."""

    def __init__(self, root, lease=3, **timeout):
        super().__init__(root)
        self.path("/run/ceph").mkdir(parents=True)
        self.path("/run/ceph/ceph-mon.node2.asok").touch()
        self.lease, self.timeout, self.rounds = lease, {"default": 5, **timeout}, []

    def ceph_daemon(self, _daemon, *commands):
        return [self._answer(command) for command in commands]

    def _answer(self, command):
        match command["prefix"]:
            case "mon_status":
                monitors = [{"name": name, "rank": rank} for rank, name in enumerate(NAMES)]
                return {"state": "peon", "quorum": range(5), "monmap": {"mons": monitors}}
            case "config diff":
                return {"diff": {"mon_lease": {"final": self.lease}, "mon_election_timeout": dict(self.timeout)}}
            case "config set":
                self.timeout["override"] = float(*command["val"])
            case "config unset":
                del self.timeout["override"]
            case "quorum enter":
                self.rounds.append([*self.timeout.values()][-1])
        return None


@pytest.mark.parametrize(
    ("lease", "timeout", "seconds"),
    [(3, {}, 2), (3, {"file": 15, "override": 5}, 2), (3, {"mon": 7}, 7), (15, {"file": 15}, 15)],
    ids=["default", "formerly slow hosts", "the owner's timeout", "slow hosts"],
)
def test_the_timeout_is_unchanged_after_the_call(tmp_path, lease, timeout, seconds):
    host = MonitorHost(tmp_path, lease, **timeout)
    election.call(host, "node2", "node1", NAMES[2:])
    assert (host.rounds, host.timeout) == ([seconds], {"default": 5, **timeout})


@pytest.mark.parametrize(("routed", "rounds"), [({"node1", "node3", "node4"}, []), ({"node3", "node4"}, [2])])
def test_only_the_lowest_reachable_rank_calls_the_election(tmp_path, routed, rounds):
    host = MonitorHost(tmp_path)
    assert election.is_pending(host, "node2", "node5")
    election.call(host, "node2", "node5", routed)
    assert host.rounds == rounds


def test_a_stalled_daemon_receives_all_commands_in_order_after_a_timeout(tmp_path_factory):
    system, commands = System(0.01, tmp_path_factory.mktemp("host")), [{"prefix": word} for word in "abc"]
    system.path("/run/ceph").mkdir(parents=True)
    with socket.create_server(str(system.path("/run/ceph/ceph-mon.a.asok")), family=socket.AF_UNIX) as daemon:
        daemon.settimeout(1)
        with pytest.raises(TimeoutError):
            system.ceph_daemon("mon.a", *commands)
        for command in commands:
            with daemon.accept()[0] as link:
                assert json.loads(link.recv(100).rstrip(b"\0")) == command
