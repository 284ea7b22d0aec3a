"""Static routes: which, kept by whom, and how they take over and give way."""

import json
from collections.abc import Collection, Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import State
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost
from meshctl.roles.frr import maintenance, removal, static, status
from meshctl.roles.frr.role import Frr
from meshctl.roles.frr.vty import CONF, DAEMONS, VTYSH
from meshctl.topology import Node, Topology
from tests.clusters import cluster_of
from tests.fakes.frr_host import UNRULED, FrrHost
from tests.roles import golden
from tests.roles.frr.routed_topologies import routed_by
from tests.roles.frr.routing_hosts import Hasty


@pytest.fixture
def mesh() -> Topology:
    return routed_by("static", golden.topology("triangle"))


class StaticHost(FakeHost):
    """A host whose kernel gets its static routes from networkd's files when it reads them."""

    def __init__(self, mesh: Topology, node: Node, *, frr: bool = False) -> None:
        super().__init__(node.name)
        self.mesh, self.node = mesh, node
        self.routes: list[dict[str, object]] = []
        self.switch = "0"
        self.frr = frr
        self.files.update(dict.fromkeys(_networks(node), next(iter(static.render(mesh, node).values()))))
        self.on("networkctl *", then=self.take)
        self.on("sysctl -q -w *=1", then=lambda: self.set("1")).on("sysctl -q -e -w *=0", then=lambda: self.set("0"))
        self.on(
            "systemctl show *",
            f"Id=frr.service\nActiveState={'active' if frr else 'inactive'}\nUnitFileState=enabled\n",
        )
        self.on("systemctl stop *").on("systemctl disable *").on("rm -rf *")
        self.on("sh -c *ping*").on("sh -c ip -j*rule show*", UNRULED)
        self.on("cat -- /var/lib/meshctl/rollback/pending", status=1).on("sh -s -- *")

    def set(self, value: str) -> None:
        self.switch = value

    def take(self) -> None:
        self.routes = [
            {"dst": way.target, "gateway": "x", "dev": way.port.nic, "protocol": "static", "metric": way.metric,
             "prefsrc": str(self.node.loopback)}
            for way in static.wanted_routes(self.mesh, self.node)
        ]  # fmt: skip

    def _answer(self, argv: Sequence[str], ok: Collection[int] | None) -> Result:
        self.on("ip -j -4 route show", json.dumps(self.routes))
        self.on("sh -c sysctl -n*", f"{self.switch}\nactive\n")
        self.on("grep -qs meshctl *", status=0 if self.frr else 1)
        if argv[:2] == ["sh", "-c"] and argv[2].startswith("for p"):
            found = [path for path in self.files if any(Path(path).match(pattern) for pattern in argv[4:])]
            return Result(tuple(argv), 0, "\n".join(found), "")
        return super()._answer(argv, ok)


def _networks(node: Node) -> list[str]:
    return [f"/etc/systemd/network/05-meshctl-{port.nic}.network" for port in node.ports]


def static_hosts(mesh: Topology, *, frr: bool = False) -> tuple[dict[str, StaticHost], Cluster]:
    hosts = {node.name: StaticHost(mesh, node, frr=frr) for node in mesh.nodes}
    return hosts, cluster_of(mesh, hosts)


def test_parallel_cables_follow_each_other() -> None:
    mesh = routed_by("static", golden.topology("dual"))
    to_node2 = [
        way for way in static.wanted_routes(mesh, mesh.node("node1")) if way.target == str(mesh.node("node2").loopback)
    ]
    assert [(way.port.peer, way.metric) for way in to_node2][:3] == [("node2", 100), ("node2", 101), ("node3", 200)]


async def test_a_later_run_changes_nothing_unless_the_kernel_has_lost_a_route(mesh: Topology) -> None:
    hosts, cluster = static_hosts(mesh)
    host, node = hosts["node1"], mesh.node("node1")
    await Frr(mesh).apply(node, host, cluster)
    assert host.ran == ["networkctl reload", f"sysctl -q -w {static.SKIP_DEAD}=1"]
    host.ran.clear()
    host.written.clear()
    await Frr(mesh).apply(node, host, cluster)
    assert (host.ran, host.written) == ([], [])
    host.routes.pop()
    await Frr(mesh).apply(node, host, cluster)
    assert host.ran == ["networkctl reconfigure eth1 eth2"]


async def test_a_host_with_other_links_is_refused(mesh: Topology) -> None:
    hosts, cluster = static_hosts(mesh)
    host = hosts["node1"]
    del host.files[_networks(host.node)[0]]
    with pytest.raises(RefusedError, match="a different program configures this host's links"):
        await Frr(mesh).apply(host.node, host, cluster)
    assert (host.ran, host.written) == ([], [])


async def test_frr_ends_when_all_hosts_have_static_routes(mesh: Topology) -> None:
    hosts, cluster = static_hosts(mesh, frr=True)
    for host in (hosts["node2"], hosts["node3"]):
        host.take()
    host = hosts["node1"]
    host.files.update(Frr(golden.topology("triangle")).render(host.node))
    host.on("sh -s -- fates *", f"gone {CONF}\nback {DAEMONS}\ngone {VTYSH}\n").on("sh -s -- give_back *")
    await Frr(mesh).apply(host.node, host, cluster)
    assert [line for line in host.ran if not line.startswith("sysctl")] == [
        "networkctl reload",
        "systemctl stop -- frr.service",
        "systemctl disable -- frr.service",
        f"sh -s -- give_back {VTYSH} {DAEMONS}",
    ]
    assert host.files[CONF].content == b"log syslog informational\n"  # FRR doesn't start without its files


async def test_frr_goes_on_while_another_host_has_no_static_routes(mesh: Topology) -> None:
    hosts, cluster = static_hosts(mesh, frr=True)
    hosts["node2"].take()
    with pytest.raises(WaitError, match="the route is missing on node3"):
        await Hasty(mesh).apply(mesh.node("node1"), hosts["node1"], cluster)
    assert not any("frr.service" in line for line in hosts["node1"].ran)


async def test_the_gate(mesh: Topology) -> None:
    hosts, cluster = static_hosts(mesh)
    for host in hosts.values():
        await Frr(mesh).apply(host.node, host, cluster)
    assert await Frr(mesh).verify(cluster) == []
    hosts["node2"].routes.pop(0)
    hosts["node3"].switch = "0"
    hosts["node1"].routes[0]["prefsrc"] = ""
    assert [(p.host, p.what) for p in await Frr(mesh).verify(cluster)] == [
        ("node1", "static route to 10.50.1.2 over eth1"),
        ("node2", "static route to 10.50.1.1 over eth2"),
        ("node3", "routes over a cable without carrier are still used"),
    ]
    condition = await status.condition(cluster)
    assert (condition.state, condition.detail) == (State.DEGRADED, "static routes, 3 problems")


async def test_absences_have_nothing_to_do(mesh: Topology) -> None:
    hosts, cluster = static_hosts(mesh)
    await maintenance.drain(mesh.node("node1"), hosts["node1"], cluster)
    await maintenance.restore(mesh.node("node1"), hosts["node1"], cluster)
    assert hosts["node1"].ran == []


async def test_it_is_taken_away(mesh: Topology) -> None:
    hosts, cluster = static_hosts(mesh)
    host = hosts["node1"]
    await Frr(mesh).apply(host.node, host, cluster)
    assert await removal.holdings(host.node, host, cluster) == ["static routes"]
    host.ran.clear()
    await removal.remove(host.node, host, cluster)
    assert [line.split()[0] for line in host.ran] == ["rm", "networkctl", "sysctl"]
    assert "50-meshctl-static.conf" in host.ran[0]


async def test_a_slow_host_gets_more_time_to_confirm_the_removal(mesh):
    mesh = replace(mesh, timeouts=mesh.timeouts.model_copy(update={"slow": 4}))
    hosts, cluster = static_hosts(mesh)
    host = hosts["node1"]
    await Frr(mesh).apply(host.node, host, cluster)
    host.safeguards.clear()
    await removal.remove(host.node, host, cluster)
    _token, armed_seconds, *_paths = host.safeguards[0].rpartition(" arm ")[2].split()
    assert armed_seconds == "60"


class Returning(FrrHost):
    """A host with static routes that FRR is to replace; `finds` says whether OSPF has found the other hosts."""

    def __init__(self, mesh: Topology, name: str) -> None:
        super().__init__(name)
        self.dropins = list(static.render(mesh, mesh.node(name)))
        self.on("sh -c for pattern*50-meshctl-static.conf*", "\n".join(self.dropins))
        self.on("sh -c for path; do*", "\n".join(self.dropins)).on("rm -rf *", then=self.forget_routes)
        self.on("networkctl reload").on("sysctl *")
        others = [f"{node.loopback}/32" for node in mesh.nodes if node.name != name]
        self.finds(others)

    def finds(self, prefixes: list[str]) -> None:
        self.on("*vtysh -c show ip route ospf json", json.dumps({prefix: [{}] for prefix in prefixes}, indent=1))

    def forget_routes(self) -> None:
        self.on("sh -c for pattern*50-meshctl-static.conf*")


async def test_static_routes_go_when_ospf_has_found_every_host_everywhere(mesh: Topology) -> None:
    ospf = golden.topology("triangle")
    hosts = {node.name: Returning(mesh, node.name) for node in mesh.nodes}
    cluster, host = cluster_of(ospf, hosts), hosts["node1"]
    hosts["node3"].finds([])
    with pytest.raises(WaitError, match="routes are missing on node3"):
        await Hasty(ospf).apply(ospf.node("node1"), host, cluster)
    assert not any(line.startswith(("rm", "networkctl", "sysctl")) for line in host.ran)
    hosts["node3"].finds(["10.50.1.1/32", "10.50.1.2/32"])
    host.forget()
    await Hasty(ospf).apply(ospf.node("node1"), host, cluster)
    assert [line.split()[0] for line in host.ran] == ["rm", "networkctl", "sysctl"]
    host.forget()
    await Hasty(ospf).apply(ospf.node("node1"), host, cluster)
    assert (host.ran, host.written) == ([], [])
