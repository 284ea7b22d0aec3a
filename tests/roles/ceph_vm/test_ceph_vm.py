"""The virtual machine of an OSD: what Incus is asked for, once, and what the gate waits for."""

import json
import os
from pathlib import Path

import pytest

from meshctl.contract.maintenance import Maintenance
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.errors import CommandError, HostError, RefusedError
from meshctl.host.base import text
from meshctl.host.fake import FakeHost
from meshctl.roles.ceph_vm import definition, upgrade
from meshctl.roles.ceph_vm.machines import KEYRING
from meshctl.roles.ceph_vm.role import CephVmRole
from meshctl.services.ceph import CONF
from meshctl.topology import loads
from tests.clusters import cluster_of
from tests.fakes.ceph import FSID, CephHost, World
from tests.roles import golden

PLACE = "/dev/disk/by-path/pci-0000:0{}:00.0-nvme-1"
KEY = "[client.bootstrap-osd]\n\tkey = AQDx\n"
GOLDEN = Path(__file__).parent / "golden/instance.txt"


def small_pcs():
    """The example, with each NVMe in a virtual machine: as its owners have it."""
    content = (golden.TOPOLOGIES / "small-pcs.yaml").read_text()
    for number in (1, 2, 3):
        disk = f"{{path: '{PLACE.format(number)}', device_class: nvme, vm: 10.50.1.1{number}}}"
        content = content.replace("[/dev/nvme0n1]", f"[{disk}]", 1)
    return loads(content, Path("t.yaml"))


def readable(body):
    """What cloud-init is told as text, not as a string in JSON."""
    told = {key: body["config"].pop(key) for key in sorted(body["config"]) if key.startswith("cloud-init.")}
    return "\n".join([json.dumps(body, indent=1), *(f"=== {key}\n{value}" for key, value in told.items())])


def test_the_machine_is_as_reviewed():
    mesh = small_pcs()
    node = mesh.nodes[1]
    seen = readable(definition.instance(mesh, node, node.vm_disks[0], definition.Access(FSID, KEY)))
    if os.environ.get("UPDATE_GOLDEN"):
        GOLDEN.parent.mkdir(exist_ok=True)
        GOLDEN.write_text(seen)
    assert seen == GOLDEN.read_text()


class Hypervisor(CephHost):
    """Incus on the leader; what is asked for is there at once."""

    def start(self, instances):
        self.instances = instances
        self.files = {CONF: text(f"[global]\nfsid = {FSID}\n"), KEYRING: text(KEY)}
        self.on("ping *").on("dpkg-query *", "18.2.7-2").on("cat /etc/os-release", "ID=debian\nVERSION_ID=13\n")
        return self.on("incus query *").on("incus query /1.0/images/aliases", "[]")

    def _lookup(self, argv):
        if argv[:2] == ["incus", "query"] and argv[2].startswith("/1.0/instances"):
            self.on("incus query /1.0/instances*", json.dumps(self.instances))
        if argv[0] == "perl":
            body = json.loads(self.stdins[-1].partition(b"\n__END__\n")[2])
            if "name" in body:
                self.instances.append({**body, "status": "Stopped"})
            return FakeHost.on(self, "perl *").answers["perl *"]
        if argv[:3] == ["incus", "query", "--wait"] and argv[-1].endswith("/state"):
            name = argv[-1].split("/")[3]
            next(one for one in self.instances if one["name"] == name)["status"] = (
                "Running" if "start" in argv[-2] else "Stopped"
            )
        return super()._lookup(argv)


def cluster_with(instances):
    mesh = small_pcs()
    hosts = [Hypervisor(name=node.name, world=World()).start(instances) for node in mesh.nodes]
    return cluster_of(mesh, hosts)


async def bootstrap(cluster):
    mesh = cluster.topology
    await CephVmRole(mesh).apply(mesh.nodes[0], cluster.leader, cluster)


async def test_machines_are_made_once_and_the_key_is_no_argument():
    cluster = cluster_with([])
    await bootstrap(cluster)
    host = cluster.leader
    assert [line.split(" ")[:4] for line in host.ran[::2]] == [
        ["perl", "-", "POST", f"/1.0/instances?target=pc{number}"] for number in (1, 2, 3)
    ]
    assert [line.split(" ")[-1] for line in host.ran[1::2]] == [
        f"/1.0/instances/osd-10-50-1-1{number}/state" for number in (1, 2, 3)
    ]
    assert host.instances[0]["source"]["alias"] == "debian/trixie/cloud"
    assert "AQDx" not in " ".join(host.ran)
    host.ran.clear()
    await bootstrap(cluster)
    assert host.ran == []
    host.instances[1]["status"] = "Stopped"
    await bootstrap(cluster)
    assert [line.split(" ")[-1] for line in host.ran] == ["/1.0/instances/osd-10-50-1-12/state"]


async def test_an_instance_of_somebody_else_is_left_alone():
    cluster = cluster_with([{"name": "osd-10-50-1-12", "status": "Running", "config": {}}])
    with pytest.raises(RefusedError, match="did not create"):
        await bootstrap(cluster)


async def test_only_the_machines_themselves_need_an_answer_from_their_member():
    absent = {"status": "Error", "config": None, "location": "pc2"}
    cluster = cluster_with([{"name": "web", **absent}])
    await bootstrap(cluster)
    assert [one["status"] for one in cluster.leader.instances[1:]] == ["Running"] * 3
    cluster = cluster_with([{"name": "osd-10-50-1-12", **absent}])
    with pytest.raises(HostError, match="osd-10-50-1-12 is on pc2, where Incus does not answer"):
        await bootstrap(cluster)
    assert cluster.leader.ran == []


async def test_without_cephs_settings_nothing_is_made():
    cluster = cluster_with([])
    del cluster.leader.files[KEYRING]
    with pytest.raises(HostError, match="is missing"):
        await bootstrap(cluster)
    assert cluster.leader.ran == []


async def test_the_gate_waits_for_each_osd():
    cluster = cluster_with([])
    role, world = CephVmRole(cluster.topology), cluster.leader.world
    assert [one.seen for one in await role.verify(cluster)] == ["none"] * 3
    for number in (1, 2, 3):
        world.osds[f"uuid{number}"] = {"osd": number, "up": 1, "in": 1, "state": ["exists", "up"]}
    world._address = lambda osd: {"addrvec": [{"type": "v2", "addr": f"10.50.1.1{osd}:6800"}]}
    assert await role.verify(cluster) == []
    cluster.hosts["pc3"].on("ping * 10.50.1.13", status=1)
    assert [(one.host, one.command) for one in await role.verify(cluster)] == [("pc3", "ping -c1 -w3 10.50.1.13")]
    world.osds["uuid2"] |= {"up": 0}
    assert [(one.host, one.seen) for one in await role.verify(cluster)] == [("pc2", "osd.2 is down and in")]


async def test_other_clusters_are_asked_nothing():
    cluster = cluster_of(golden.topology("triangle"))
    role = CephVmRole(cluster.topology)
    await role.apply(cluster.topology.nodes[0], cluster.leader, cluster)
    assert await role.verify(cluster) == []
    assert cluster.leader.queried == []


def test_in_maintenance_it_is_between_incus_and_the_instances():
    below = {one.name: one.below for one in providers(roles_of(small_pcs()), Maintenance)}
    assert {"incus", "incus_network", "ceph_osd"} <= below["ceph_vm"]
    assert "ceph_vm" in below["instances"]


@pytest.fixture
async def built(monkeypatch):
    """A cluster with its machines, and the steps of maintenance that an upgrade takes."""
    cluster, steps = cluster_with([]), []
    await bootstrap(cluster)
    cluster.leader.ran.clear()
    for module, name in ((upgrade.osd_outage, "set_maintenance"), (upgrade, "drain"), (upgrade, "restore")):

        async def step(*_arguments, name=name):
            steps.append(name)

        monkeypatch.setattr(module, name, step)
    return cluster, steps


async def test_a_machine_is_rebuilt_only_for_another_ceph(built):
    cluster, steps = built
    node, host = cluster.topology.nodes[0], cluster.leader
    await upgrade.rebuild(node, host, cluster)
    assert (steps, host.ran) == ([], [])
    host.on("dpkg-query *", "18.2.8-1")
    await upgrade.rebuild(node, host, cluster)
    assert steps == ["set_maintenance", "drain", "restore"]
    assert ["18.2.8-1" in line for line in host.ran] == [False, False, True]
    assert host.ran[1].endswith("/1.0/instances/osd-10-50-1-11/rebuild")


async def test_after_a_failed_rebuild_the_old_machine_starts_and_stays_outdated(built):
    cluster, steps = built
    host = cluster.leader.on("dpkg-query *", "18.2.8-1").on("incus query --wait * */rebuild", status=1)
    with pytest.raises(CommandError) as raised:
        await upgrade.rebuild(cluster.topology.nodes[0], host, cluster)
    assert "--alias meshctl-osd" in raised.value.advice
    assert steps[-1] == "restore"
    assert not any("18.2.8-1" in line for line in host.ran)
