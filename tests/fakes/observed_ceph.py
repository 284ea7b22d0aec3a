"""Three hosts with one OSD each, as their observers see them. The test decides how long each disk takes."""

import json

from meshctl.agent.observer.osds import OsdProbe
from meshctl.agent.observer.peers import Peers
from tests.fakes.system import SimulatedSystem

HOSTS = {f"node{number}": f"10.0.0.{number}" for number in (1, 2, 3)}


class ObservedHost(SimulatedSystem):
    commit = 0.01
    """The seconds of each commit. The disk is idle with 0."""
    lost = False

    def __init__(self, cluster, osd, root):
        super().__init__(root)
        self.cluster, self.osd, self.name, self.inbox = cluster, osd, list(HOSTS)[osd], []
        self.commits = self.seconds = self._waited = 0
        self.write(f"/run/ceph/ceph-osd.{osd}.asok", "")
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

    def ceph_daemon(self, _daemon, _command):
        done, begun = {"avgcount": self.commits, "sum": self.seconds}, {"avgcount": self.commits + bool(self.commit)}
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
        self.keys, self.classes = {}, ["ssd"] * 3
        self.osds = [{"osd": osd, "up": 1, "in": 1, "uuid": f"u{osd}", "state": []} for osd in range(3)]
        self.hosts = [ObservedHost(self, osd, directory / str(osd)) for osd in range(3)]

    def at(self, address):
        return self.hosts[list(HOSTS.values()).index(address)]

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
            faults = [fault for host in running for fault in host.probe.judge().faults]
        return faults

    def answer(self, command):
        match command["prefix"]:
            case "config-key set":
                self.keys[command["key"]] = command["val"]
            case "config-key rm":
                self.keys.pop(command["key"], None)
            case "osd set-group" | "osd unset-group" as prefix:
                self.osds[int(command["who"][0][4:])]["state"] = [] if "unset" in prefix else ["noup"]
            case "osd down":
                self.osds[int(*command["ids"])]["up"] = 0
            case "osd ok-to-stop":
                if not self.may_stop:
                    raise OSError("unsafe to stop")
            case prefix:
                return self._queries()[prefix]
        return None

    def _queries(self):
        buckets = [{"id": -1 - osd, "type": "host", "name": name, "children": [osd]} for osd, name in enumerate(HOSTS)]
        leaves = [{"id": osd, "type": "osd", "device_class": name} for osd, name in enumerate(self.classes)]
        return {
            "config-key dump": self.keys,
            "status": {"pgmap": {"pgs_by_state": [{"state_name": self.state}]}, "mgrmap": {"available": True}},
            "osd tree": {"nodes": buckets + leaves},
            "osd dump": {
                "flags": self.flags,
                "pools": [{"size": self.size}],
                "osds": self.osds,
                "crush_node_flags": {},
            },
            "osd metadata": {"bluestore_bdev_devices": "sdb", "device_ids": "sdb=MODEL_S123"},
        }
