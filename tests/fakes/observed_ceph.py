"""Three hosts with one OSD each or more, as their observers see them. The test decides how long each disk takes."""

import json
import math

from meshctl.agent.ceph_keys import ADMIN
from meshctl.agent.observer.osds import OsdProbe
from meshctl.agent.observer.peers import Peers
from meshctl.agent.observer.probation import TEST_EVERY
from tests.fakes.system import SimulatedSystem

HOSTS = {f"node{number}": f"10.0.0.{number}" for number in (1, 2, 3)}


def _new_osd(osd):
    return {"osd": osd, "up": 1, "in": 1, "up_from": 1, "uuid": f"u{osd}", "state": []}


class ObservedHost(SimulatedSystem):
    commit = 0.01
    """The seconds of each commit. The disk is idle with 0."""
    lost = False

    def __init__(self, cluster, osd, root):
        super().__init__(root)
        self.cluster, self.osd, self.name, self.inbox = cluster, osd, list(HOSTS)[osd], []
        self.commits = self.seconds = self._waited = self.test_writes = 0
        self.further_disks = {}
        """The seconds of each commit of this host's other OSDs, by their numbers."""
        self.write(f"/run/ceph/ceph-osd.{osd}.asok", "")
        self.write(ADMIN, "[client.admin]\n\tkey = secret\n")
        self.settings = {"name": self.name, "hosts": HOSTS, "disks": ["/dev/sdb"], "bypass": True}
        self.peers = Peers(self, self.name, HOSTS)
        self.probe = OsdProbe(self, self.settings, self.peers)

    def write(self, name, text):
        self.path(name).parent.mkdir(parents=True, exist_ok=True)
        self.path(name).write_text(text)

    def tick(self):
        self.now, self._waited = self.now + 1, self._waited + 1
        if 0 < self.commit <= self._waited:
            self.commits, self.seconds, self._waited = self.commits + 1, self.seconds + self.commit, 0

    def ceph_daemon(self, daemon, command):
        if command["prefix"] == "bench":
            assert self.commit < math.inf, "the test write would block the admin socket for good"
            self.test_writes += 1
            return [{"elapsed_sec": self.commit}]
        if (commit := self.further_disks.get(int(daemon.removeprefix("osd.")))) is not None:
            done = {"avgcount": self.now, "sum": commit * self.now}
            return [{"bluestore": {"txc_commit_lat": done, "kv_sync_lat": done, "state_prepare_lat": done}}]
        is_pending = self.commit == math.inf or (self.commit > 0 and self.cluster.osds[self.osd]["up"])
        done, begun = {"avgcount": self.commits, "sum": self.seconds}, {"avgcount": self.commits + is_pending}
        return [{"bluestore": {"txc_commit_lat": done, "kv_sync_lat": done, "state_prepare_lat": begun}}]

    def ceph(self, *commands):
        return [json.loads(json.dumps(self.cluster.answer(command))) for command in commands]

    def source_for(self, address):
        return "" if self.cluster.at(address).lost else HOSTS[self.name]

    def send_datagram(self, address, _port, text, **_options):
        self.cluster.at(address).inbox.append(text)

    def datagrams(self, _port):
        texts, self.inbox = self.inbox, []
        return texts


class ObservedCluster:
    state, flags, size, may_stop = "active+clean", "", 3, True

    def __init__(self, directory):
        self.keys, self.classes, self.epoch = {}, ["ssd"] * 3, 1
        self.osds = [_new_osd(osd) for osd in range(3)]
        self.hosts = [ObservedHost(self, osd, directory / str(osd)) for osd in range(3)]

    def at(self, address):
        return self.hosts[list(HOSTS.values()).index(address)]

    def add_disk(self, host, commit):
        osd = len(self.osds)
        self.osds.append(_new_osd(osd))
        self.classes.append("ssd")
        host.further_disks[osd] = commit
        host.write(f"/run/ceph/ceph-osd.{osd}.asok", "")

    def boot(self, osd):
        self.epoch += 1
        self.osds[osd].update(up=1, up_from=self.epoch)

    @property
    def held(self):
        return [one["osd"] for one in self.osds if "noup" in one["state"]]

    def run(self, seconds):
        """Let time pass, and return the faults of the last second."""
        running = [host for host in self.hosts if not host.lost]
        for _ in range(seconds):
            for host in running:
                host.tick()
                host.probe.measure()
                if host.now % TEST_EVERY == 0:
                    host.probe.test_bypassed_disks()
            faults = [fault for host in running for fault in host.probe.judge().faults]
        return faults

    def answer(self, command):
        match command["prefix"]:
            case "config-key set":
                self.keys[command["key"]] = command["val"]
            case "config-key rm":
                self.keys.pop(command["key"], None)
            case "config-key dump":
                return {key: value for key, value in self.keys.items() if key.startswith(command["key"])}
            case "osd set-group":
                self.osds[int(command["who"][0][4:])]["state"] = ["noup"]
            case "osd unset-group":
                self.osds[osd := int(command["who"][0][4:])]["state"] = []
                self.boot(osd)
            case "osd down":
                self.osds[int(*command["ids"])]["up"] = 0
            case "osd ok-to-stop":
                if not self.may_stop:
                    raise OSError("unsafe to stop")
            case prefix:
                return self._queries()[prefix]
        return None

    def _queries(self):
        buckets = [
            {"id": -1 - one.osd, "type": "host", "name": one.name, "children": [one.osd, *one.further_disks]}
            for one in self.hosts
        ]
        leaves = [{"id": osd, "type": "osd", "device_class": name} for osd, name in enumerate(self.classes)]
        return {
            "status": {"pgmap": {"pgs_by_state": [{"state_name": self.state}]}, "mgrmap": {"available": True}},
            "osd tree": {"nodes": buckets + leaves},
            "osd dump": {
                "epoch": self.epoch,
                "flags": self.flags,
                "pools": [{"size": self.size}],
                "osds": self.osds,
                "crush_node_flags": {},
            },
            "osd metadata": {"bluestore_bdev_devices": "sdb", "device_ids": "sdb=MODEL_S123"},
        }
