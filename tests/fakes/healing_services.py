"""The three services that take part in healing. Each runs the real code as its `main` does."""

import json
from contextlib import suppress

from meshctl.agent import strays
from meshctl.agent.failover.loop import RouteWatch
from meshctl.agent.failover.peer import Peer
from meshctl.agent.healing.loop import EVERY
from meshctl.agent.healing.states import HealingState
from meshctl.agent.instances import moving
from tests.fakes.healing_files import is_machine
from tests.fakes.healing_process import Process

GLANCE = 0.6
"""The interval of the route watch, and of the agent's look for news. The real ones would triple the time of a test."""


class HealingAgent(Process):
    service = "agent"
    failure = ""
    """The error that ended the last check."""

    def prepare(self):
        lan = {name: f"lan:{name}" for name in self._cluster.hosts if name != self._host.name}
        self.agent, self._due = self._cluster.agent(self._host.number, self, lan), 0

    @property
    def returning(self):
        return self.agent.report.state is HealingState.RETURNING

    def iterate(self):
        if self.now < self._due and not self.agent.has_news():
            return GLANCE
        before, busy = self.agent.report.state, False
        try:
            busy, self.failure = self.agent.check_cluster(), ""
        except OSError as error:
            self.failure = str(error)
        if self.agent.report.state != before:
            self._cluster.note(f"{self._host.name} is {self.agent.report.state}")
        self._cluster.assert_one_writer()
        self._due = self.now + (0 if busy else EVERY - 0.01)
        return 0.1 if busy else GLANCE


class RouteWatcher(Process):
    service = "route watch"

    def prepare(self):
        self._others = {one.address: one for one in self._cluster.hosts.values() if one is not self._host}
        peers = [
            Peer(one.name, address, (f"link:{one.name}",), 8443, f"lan:{one.name}")
            for address, one in self._others.items()
        ]
        self._watch = RouteWatch(self, self._host.name, self._host.address, 10, peers)
        self._host.datagrams.clear()

    def iterate(self):
        with suppress(OSError):  # The service logs the error, and repeats the step.
            self._watch.check()
        return GLANCE

    def source_for(self, address):
        return self._host.address if self._others[address] in self._cluster.peers(self._host) else ""

    def send_datagram(self, address, port, text, **_options):
        peer = self._cluster.hosts[address.removeprefix("link:")]
        if self._cluster.cable_works(self._host, peer):
            peer.datagrams[self._host.name] = text

    def datagrams(self, port):
        return [self._host.datagrams.pop(name) for name in list(self._host.datagrams)]


class StraySearch(Process):
    """The search for strays. An instance's ID is also its process ID and the number of its RBD device."""

    service = "stray search"

    def prepare(self):
        self._searches = [kind(self, self._host.name) for kind in (strays.Strays, strays.StrayMachines)]

    def iterate(self):
        for search in self._searches:
            search.check()
        return strays.EVERY

    def _copies(self):
        return {self._cluster.id_of(name): name for name in self._host.copies}

    def incus(self, method, path, body=None, seconds=0):
        assert (method, path.partition("?")[0]) == ("GET", "/1.0/operations")
        running = {"status": "Running", "description": moving.MIGRATING}
        return self._call("Incus", lambda: {"running": [running | {"location": one} for one in self._cluster.sources]})

    def kill(self, pid):
        self._cluster.kill_stray(self._host, self._copies()[pid])

    def run(self, *argv, **_options):
        match argv:
            case ("pgrep", "-af", _):
                return "\n".join(f"1 [lxc monitor] /var/lib/incus/containers {name}" for name in self._host.copies)
            case ("pgrep", "-f", pattern):
                return " ".join(str(pid) for pid, name in self._copies().items() if f"/{name}/" in pattern)
            case ("rbd", "device", "list", *_):
                machines = [(number, name) for number, name in self._copies().items() if is_machine(name)]
                return json.dumps([{"device": f"/dev/rbd{n}", "name": f"virtual-machine_{one}"} for n, one in machines])
            case ("rbd", "device", "unmap", *_, device):
                self._cluster.close_disks(self._host, [self._copies()[int(device.removeprefix("/dev/rbd"))]])
            case ("systemctl", "restart" | "kill", *_):
                self._cluster.begin_fault(self._host, "Incus outage", 10)
        return {"ovs-vsctl": '{"data": []}', "systemctl": "0"}.get(argv[0], "")


SERVICES = (HealingAgent, RouteWatcher, StraySearch)
