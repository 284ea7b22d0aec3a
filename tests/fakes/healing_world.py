"""Incus and Ceph as the healing agents see them. `healing_cluster.py` adds hosts, cables and disks."""

import json

from meshctl.agent.healing.loop import EVERY, Agent
from tests.fakes.incus_daemons import IncusDaemons

POOL = {"pool_name": "incus", "size": 3, "min_size": 2}


class World(IncusDaemons):
    """The daemons of three hosts; `web` and `db` run on node3."""

    def __init__(self):
        super().__init__()
        self.now, self.keys, self.blocklist, self.servers = 1e6, {}, set(), {}
        self.osd_up, self.locked, self.neighbours = True, False, True

    def agent(self, number, daemons=None, lan=None):
        """Return a new agent for a host. It reaches this world directly, or through `daemons`."""
        return Agent(daemons or self, f"node{number}", f"10.50.1.{number}", 10, "6641", lan=lan)

    def passes(self, seconds, *agents):
        failures = set()
        for _ in range(seconds // EVERY):
            self.now += EVERY
            for agent in agents:
                try:
                    agent.check_cluster()
                except OSError as error:
                    failures.add(str(error))
        assert failures <= self.failing

    def node3(self, *, up):
        self.osd_up = up
        self.running -= set() if up else set(self.on("node3"))
        self.database.execute("UPDATE nodes SET heartbeat = ? WHERE id = 3", ["2999-01-01" if up else "2000-01-01"])

    def ceph(self, *commands):
        self.does("ceph", change=False)
        for one in commands:
            self.keys |= {one["key"]: one["val"]} if "val" in one else {}
            if one["prefix"] == "config-key rm":
                self.keys.pop(one["key"], None)
            if "addr" in one:
                self.does(f"blocklist {one['blocklistop']}")
                self.blocklist = (self.blocklist - {one["addr"]}) | (
                    {one["addr"]} if one["blocklistop"] == "add" else set()
                )
        told = {
            "osd dump": {"osds": self.osds(), "blocklist": set(self.blocklist), "flags": "", "pools": [POOL]},
            "osd tree": {"nodes": [{"name": "node3", "children": [2]}]},
            "config-key dump": dict(self.keys),
            "status": {"quorum_names": ["node3"], "pgmap": {"pgs_by_state": [{"state_name": self.groups}]}},
            "fs dump": {"filesystems": [{"mdsmap": {"info": self.servers}}]},
            "mon dump": {"mons": [{"name": "node3"}]},
        }
        return [told.get(one["prefix"]) for one in commands]

    def osds(self):
        return [{"osd": 2, "up": self.osd_up, "in": 1, "public_addr": f"{self.osd_address}:6800/1"}]

    osd_address = "10.50.1.3"
    groups = "active+clean"
    ran = ()
    watchers = ("10.50.1.3",)

    def run(self, *argv, seconds=0):
        self.ran = (*self.ran, " ".join(argv))
        if argv[:2] == ("ceph", "tell"):
            return json.dumps([{"entity": {"addr": {"addr": f"10.50.1.{n}:0", "nonce": 77}}} for n in (2, 3)])
        if argv[:2] == ("rbd", "status"):
            return json.dumps({"watchers": [{"address": f"{one}:0/77"} for one in self.watchers]})
        return super().run(*argv) or "connected"

    def run_program(self, program, seconds):
        self.does(program)
        return ""

    def reaches(self, _address):
        return self.neighbours
