"""A new MTU reaches the cables of a running cluster one at a time, and never splits the cluster needlessly."""

import json
from dataclasses import replace
from ipaddress import IPv4Network, ip_interface
from pathlib import Path

import pytest

from meshctl.errors import HostError, RefusedError, RolledBackError
from meshctl.host.dryrun import DirectReader, DryRunHost
from meshctl.host.fake import FakeHost
from meshctl.roles.links import resets
from meshctl.roles.links.adjacencies import Adjacency, adjacencies
from meshctl.roles.links.mtu import CableQueue
from meshctl.roles.links.parse import Link
from meshctl.roles.links.resets import HostLinks
from meshctl.roles.links.wanted import devices
from tests.clusters import cluster_of
from tests.roles import golden

OLD = 1280
TRIANGLE = golden.topology("triangle")
FRR_OUTPUT = Path(__file__).parents[1] / "frr" / "data"


def survey_of(topology):
    """Return the state of a running cluster whose mesh has the MTU `OLD`."""
    return {
        node.name: HostLinks({
            one.name: Link(one.name, 1, OLD, up=True, carrier=True, addresses=frozenset(one.addresses))
            for one in devices(node)
        })
        for node in topology.nodes
    }  # fmt: skip


def change(survey, host, nic, **values):
    survey[host].links[nic] = replace(survey[host].links[nic], **values)


def changed_devices(reset):
    return {name: [device.name for device in own] for name, own in reset.devices.items()}


def test_both_ends_of_a_cable_change_together():
    assert [changed_devices(one) for one in resets.pending_resets(TRIANGLE, survey_of(TRIANGLE))] == [
        {"node1": ["eth1"], "node2": ["eth2"]},
        {"node2": ["eth1"], "node3": ["eth2"]},
        {"node1": ["eth2"], "node3": ["eth1"]},
    ]


def test_a_bond_passes_the_mtu_on_to_its_members():
    topology = golden.topology("bonded")
    first, *_ = resets.pending_resets(topology, survey_of(topology))
    assert changed_devices(first) == {"node1": ["bond0"], "node2": ["bond0"]}


@pytest.mark.parametrize(("name", "on_node1"), [("switched", ["eth1"]), ("vlans", ["eth1", "eth1.12", "eth1.13"])])
def test_cables_that_share_nics_go_down_together_and_the_pause_is_announced(name, on_node1):
    topology = golden.topology(name)
    (reset,) = resets.pending_resets(topology, survey_of(topology))
    assert changed_devices(reset)["node1"] == on_node1
    assert resets.may_go_down(topology, reset, frozenset())
    assert "storage may pause" in list(resets.announcements(topology, [reset], frozenset()))[1]


def test_the_cables_of_a_new_host_need_no_turn():
    survey = survey_of(TRIANGLE)
    change(survey, "node3", "lo", addresses=frozenset({ip_interface("127.0.0.1/8")}))
    assert [one.cables for one in resets.pending_resets(TRIANGLE, survey)] == [{0}]


@pytest.mark.parametrize("fault", [{"carrier": False}, {"mtu": 1500}])
def test_only_the_dead_cable_may_go_down(fault):
    survey = survey_of(TRIANGLE)
    change(survey, "node3", "eth2", **fault)
    dead, pending = resets.dead_cables(TRIANGLE, survey), resets.pending_resets(TRIANGLE, survey)
    assert [resets.may_go_down(TRIANGLE, one, dead) for one in pending] == [False, True, False]
    warnings = [note for note in resets.announcements(TRIANGLE, pending, dead) if "carries no traffic now" in note]
    assert len(warnings) == ("carrier" in fault)  # The run itself repairs unequal MTUs.


def test_a_cable_without_an_established_adjacency_is_dead():
    survey = survey_of(TRIANGLE)
    seen = [Adjacency("OSPF", "eth1", "10.50.1.2", "Full"), Adjacency("OSPF", "eth2", "10.50.1.3", "ExStart")]
    survey["node1"] = replace(survey["node1"], adjacencies=seen)
    assert resets.dead_cables(TRIANGLE, survey) == {2}


@pytest.mark.parametrize("file", ["neighbors.json", "openfabric-neighbors.json"])
def test_adjacencies_are_read_from_frr(file):
    assert [(one.nic, one.established) for one in adjacencies((FRR_OUTPUT / file).read_text())] == [
        ("eth1", True),
        ("eth2", True),
    ]
    assert adjacencies("") is None


@pytest.mark.parametrize(("renumbered", "warned"), [(1, False), (2, True)])
def test_an_edit_that_rebuilds_too_many_cables_is_announced(renumbered, warned):
    old = [replace(one, prefix=IPv4Network("10.9.9.0/30")) for one in TRIANGLE.cables[:renumbered]]
    earlier = replace(TRIANGLE, cables=(*old, *TRIANGLE.cables[renumbered:]))
    assert bool(list(resets.rebuilding_notes([earlier], TRIANGLE))) is warned


class Mesh:
    """Fake hosts whose cable loses its carrier for a number of looks after an end has got a new MTU."""

    def __init__(self):
        self.survey = survey_of(TRIANGLE)
        self.hosts = {node.name: FakeHost(node.name) for node in TRIANGLE.nodes}
        self.dark = {}
        self.most_dark = 0
        self.notes = []
        for node in TRIANGLE.nodes:
            host = self.hosts[node.name].on("ping *").on("perl *")
            host.slow = 0.05
            for port in node.ports:
                host.on(f"ip link set dev {port.nic} mtu *", then=lambda n=node, p=port: self._set_mtu(n, p))
        self.show()

    def _set_mtu(self, node, port):
        change(self.survey, node.name, port.nic, mtu=port.mtu)
        self.dark[port.cable] = 6
        self.most_dark = max(self.most_dark, len(self.dark))
        self.show()

    def _look(self):
        self.dark = {cable: looks - 1 for cable, looks in self.dark.items() if looks > 1}
        self.show()

    def show(self):
        for node in TRIANGLE.nodes:
            dark = {port.nic for port in node.ports if port.cable in self.dark}
            entries = [
                {
                    "ifindex": 1, "ifname": link.name, "mtu": link.mtu,
                    "flags": ["UP", "LOWER_UP"] if link.carrier and link.name not in dark else ["UP"],
                    "addr_info": [{"family": "inet", "local": str(one.ip), "prefixlen": 32} for one in link.addresses],
                }
                for link in self.survey[node.name].links.values()
            ]  # fmt: skip
            self.hosts[node.name].on("ip -j addr show", json.dumps(entries), then=self._look)

    async def change_mtus(self, selected=("node1", "node2", "node3"), hosts=None):
        cluster = replace(cluster_of(TRIANGLE, hosts or self.hosts), note=self.notes.append)
        await CableQueue(selected).change_mtus(cluster.leader, cluster)

    @property
    def ran(self):
        return [f"{name}: {line}" for name, host in self.hosts.items() for line in host.ran]


async def test_the_next_cable_waits_for_the_last_one():
    mesh = Mesh()
    await mesh.change_mtus()
    assert len(mesh.ran) == 6
    assert mesh.most_dark == 1
    await mesh.change_mtus()
    assert len(mesh.ran) == 6


async def test_a_dry_run_announces_the_order():
    mesh, changes = Mesh(), []
    await mesh.change_mtus(
        hosts={name: DryRunHost(h, DirectReader(), changes.append) for name, h in mesh.hosts.items()}
    )
    (note,) = mesh.notes
    assert note.endswith("one at a time: " + "; ".join(map(str, TRIANGLE.cables)))
    assert changes == mesh.ran == []


async def test_one_end_is_not_changed_alone():
    mesh = Mesh()
    with pytest.raises(RefusedError, match="must get the new MTU together"):
        await mesh.change_mtus(selected=["node1"])
    assert mesh.ran == []


async def test_no_working_cable_is_reset_beside_a_dead_one():
    mesh = Mesh()
    for host, nic in (("node2", "eth1"), ("node3", "eth2")):
        change(mesh.survey, host, nic, carrier=False)
    mesh.show()
    with pytest.raises(HostError, match="would split the cluster while node2:eth1 <-> node3:eth2 carries no traffic"):
        await mesh.change_mtus()
    assert mesh.ran == ["node2: ip link set dev eth1 mtu 1500", "node3: ip link set dev eth2 mtu 1500"]


async def test_a_cable_that_drops_large_packets_is_rolled_back_and_stops_the_change():
    mesh = Mesh()
    for host in mesh.hosts.values():
        host.on("ping * -s 1472 *", status=1)
    with pytest.raises(RolledBackError, match="carries small packets, but none of 1500 bytes"):
        await mesh.change_mtus()
    assert len(mesh.ran) == 2
    assert all(" rollback " in mesh.hosts[name].safeguards[-1] for name in ("node1", "node2"))
