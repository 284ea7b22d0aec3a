"""A fake Incus with instances."""

import json
from dataclasses import replace
from pathlib import Path

from meshctl.agent.database import INVENTORY
from meshctl.host.fake import FakeHost
from meshctl.roles.incus_instances.role import IncusInstancesRole
from meshctl.topology import loads
from tests.clusters import cluster_of
from tests.roles.golden import TOPOLOGIES

PROFILE = {
    "root": {"type": "disk", "path": "/", "pool": "remote"},
    "eth0": {"type": "nic", "network": "overlay", "security.acls": "strict"},
}


def topology(instances):
    return loads((TOPOLOGIES / "triangle.yaml").read_text() + f"incus: {{instances: {{{instances}}}}}", Path("my.yaml"))


def instance(config=(), devices=(), **fields):
    found = {"name": "web", "project": "default", "type": "container", "status": "Running", "location": "node1"}
    found |= {"architecture": "x86_64", "description": "mine", "ephemeral": False, "profiles": ["default"]}
    found |= {"config": dict(config), "expanded_config": dict(config), "devices": dict(devices)}
    return found | {"expanded_devices": PROFILE | dict(devices)} | fields


def unanswered(name="web"):
    """Return an instance as Incus lists it while its member does not answer."""
    unknown = dict.fromkeys(("config", "devices", "profiles"))
    return unknown | {
        "name": name,
        "project": "default",
        "type": "container",
        "status": "Error",
        "location": "node3",
        "ephemeral": False,
    }


class Incus(FakeHost):
    """A host with these instances, which keeps the documents that it is sent."""

    def __init__(self, *instances):
        super().__init__("node1")
        self.bodies, self.notes, self.explanations = [], [], []
        self.on("incus *").on("*/internal/sql", json.dumps({"Results": [{"rows": []}] * len(INVENTORY)}))
        self.on("* /1.0/profiles?*", json.dumps([{"project": "default", "name": "default", "devices": PROFILE}]))
        self.on("* /1.0/instances?recursion*", json.dumps(instances))
        self.on("* /1.0/storage-pools/remote", json.dumps({"driver": "ceph", "config": {}}))
        for one in instances:
            self.on(f"* /1.0/instances/{one['name']}?project*", json.dumps(one))

    async def run(self, argv, *, stdin=None, **options):
        self.bodies += [json.loads(stdin)] if stdin else []
        self.explanations.append(options["reason"])
        return await super().run(argv, stdin=stdin, **options)

    def with_volume(self, name, config=()):
        rows = [["default", "remote", name, *option] for option in dict(config).items() or [("", "")]]
        return self.on("*storage_volumes_config*/internal/sql", json.dumps({"Results": [{"rows": rows}]}))

    def cluster(self, entries, *earlier):
        return cluster_of(topology(entries), [self], note=self.notes.append, earlier=tuple(map(topology, earlier)))

    async def apply(self, entries, *earlier, accept=()):
        cluster = self.cluster(entries, *earlier)
        cluster = replace(cluster, topology=replace(cluster.topology, accept=accept))
        await IncusInstancesRole(cluster.topology).apply(cluster.topology.nodes[0], self, cluster)
        return self
