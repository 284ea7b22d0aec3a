"""OSPF is signed by default on a switch, keeps its routes while that begins, and accepts only the mesh's prefixes."""

import json
from dataclasses import replace

import pytest

from meshctl.errors import WaitError
from meshctl.host.base import text
from meshctl.roles.frr import key, parse
from meshctl.roles.frr.accepted_routes import prefix_lists
from meshctl.roles.frr.role import Frr
from meshctl.roles.frr.vty import CONF
from tests.clusters import cluster_of
from tests.fakes.frr_host import FrrHost, apply
from tests.roles import golden
from tests.roles.frr.routed_topologies import configuration

ONE_PORT = golden.topology("one-port")
UNSIGNED = replace(ONE_PORT, ospf=ONE_PORT.ospf.model_copy(update={"authentication": "none"}))


@pytest.mark.parametrize(
    ("name", "signs"),
    [("one-port", True), ("switched", True), ("witness", True), ("rented", True), ("triangle", False)],
)
def test_the_layout_decides_whether_ospf_is_signed(name, signs):
    assert ("ip ospf authentication key-chain meshctl" in configuration(golden.topology(name))) == signs


async def test_a_cluster_whose_frr_is_too_old_stays_unsigned(tmp_path):
    host = FrrHost()
    host.files["/etc/os-release"] = text('ID=debian\nVERSION_ID="12"\n')
    await apply(ONE_PORT, host, tmp_path)
    assert host.files[CONF].content.decode() == configuration(UNSIGNED)


def test_only_the_prefixes_of_the_topology_are_accepted():
    accepted = [line.split()[6] for line in prefix_lists(golden.topology("small-pcs"))]
    assert accepted == ["10.50.1.0/24", "192.168.11.0/30", "192.168.11.32/30", "192.168.11.16/30", "10.50.1.8/29"]
    four, six = configuration(ONE_PORT), configuration(golden.topology("ipv6-only"))
    assert "route-map meshctl-source permit 10\n match ip address prefix-list meshctl-mesh\n" in four
    assert "route-map meshctl-source6 permit 10\n match ipv6 address prefix-list meshctl-mesh6\n" in six


class RoutingHost(FrrHost):
    """A host whose unsigned OSPF has routes to the others."""

    def __init__(self, node):
        super().__init__(node.name)
        self._node = node
        self.files |= Frr(UNSIGNED).render(node)
        self.on("systemctl reload frr.service", then=self.start)
        self.on("ip route replace *", then=lambda: self.has_routes(held=True))
        self.on("ip -4 route flush *", then=lambda: self.has_routes(held=False))
        self.has_routes(held=False)
        self.start()

    def has_routes(self, *, held):
        routes = [
            {
                "dst": str(port.peer_loopback),
                "gateway": port.peer_ip,
                "dev": port.nic,
                "prefsrc": str(self._node.loopback),
            }
            for port in self._node.ports
        ]
        table = [one | {"protocol": "ospf"} for one in routes]
        if held:
            table += [one | {"metric": parse.HELD_METRIC} for one in routes]
        self.on("ip -j -4 route show", json.dumps(table))

    def start(self, found=""):
        super().start(found)
        self.on("sh -c *sort -u | sha256sum", f"{key.signing_digest(self.files[CONF].content.decode())}  -\n")
        learned = {f"{port.peer_loopback}/32": [] for port in self._node.ports}
        self.on("*vtysh -c show ip route ospf json", json.dumps(learned, indent=1))


class ImpatientFrr(Frr):
    patience = 0.5


async def prepared(tmp_path):
    hosts = {node.name: RoutingHost(node) for node in ONE_PORT.nodes}
    role, cluster = ImpatientFrr(ONE_PORT), cluster_of(ONE_PORT, hosts, tmp_path)
    await role.prepare(cluster)
    return role, cluster


async def test_the_routes_are_held_from_before_the_signing_until_after_it(tmp_path):
    role, cluster = await prepared(tmp_path)
    await cluster.each(lambda node, host: role.apply(node, host, cluster))
    ran = cluster.leader.ran
    assert ran[0] == (
        f"ip route replace 10.50.21.2 via 172.31.21.12 dev br-lan onlink src 10.50.21.1 metric {parse.HELD_METRIC}"
    )
    assert ran[-2:] == ["systemctl reload frr.service", f"ip -4 route flush metric {parse.HELD_METRIC}"]


async def test_one_host_alone_does_not_begin_to_sign(tmp_path):
    role, cluster = await prepared(tmp_path)
    with pytest.raises(WaitError, match="node2, node3 would lose routes"):
        await role.apply(ONE_PORT.nodes[0], cluster.leader, cluster)
    assert not cluster.leader.written


async def test_an_interrupted_change_keeps_the_routes_and_is_continued(tmp_path):
    role, cluster = await prepared(tmp_path)
    for host in cluster.hosts.values():
        host.has_routes(held=True)
    with pytest.raises(WaitError, match="the old one is in use on node2, node3"):
        await role.apply(ONE_PORT.nodes[0], cluster.leader, cluster)
    assert cluster.leader.ran[-1] == "systemctl reload frr.service"
    await cluster.each(lambda node, host: role.apply(node, host, cluster))
    assert all("route flush" in host.ran[-1] for host in cluster.hosts.values())
