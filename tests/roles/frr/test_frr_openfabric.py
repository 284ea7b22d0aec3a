"""OpenFabric instead of OSPF: what is rendered, what fabricd says, and how the one takes over from the other."""

import asyncio
import json
from pathlib import Path

import pytest

from meshctl.errors import ParseError, WaitError
from meshctl.roles.frr import parse, status
from meshctl.roles.frr.igp import Interface
from meshctl.roles.frr.openfabric import OpenFabric
from meshctl.roles.frr.parse import Adjacency
from meshctl.roles.frr.role import Frr
from meshctl.roles.frr.vty import CONF, DAEMONS
from meshctl.services.network import vtysh
from meshctl.topology import Topology
from tests.clusters import cluster_of
from tests.fakes.frr_host import FrrHost
from tests.roles import golden
from tests.roles.frr.routed_topologies import routed_by, with_bfd
from tests.roles.frr.routing_hosts import OPENFABRIC, Hasty, Hosts, verify

DATA = Path(__file__).parent / "data"


@pytest.fixture
def mesh() -> Topology:
    return routed_by("openfabric", golden.topology("triangle"))


def test_neighbours_of_a_real_fabricd() -> None:
    answers = vtysh.answers((DATA / "openfabric-neighbors.json").read_text())
    assert OpenFabric().adjacencies(answers) == (
        Adjacency("node2", "", "eth1", "Up"),
        Adjacency("node3", "", "eth2", "Up"),
    )
    assert OpenFabric().adjacencies(()) is None
    assert OpenFabric().adjacencies(({"areas": []},)) == ()


def test_a_real_fabricd_with_the_overload_bit(mesh: Topology) -> None:
    answers = vtysh.answers((DATA / "openfabric-overload.txt").read_text())
    assert OpenFabric().adjacencies(answers) is None, "the details of interfaces are not taken for neighbours"
    speaker = OpenFabric().speaker(answers)
    assert speaker is not None
    assert (speaker.router, speaker.avoided) == ("0100.5000.1001", True)
    assert speaker.router in OpenFabric().routers(mesh, mesh.node("node1"))
    assert speaker.interfaces["eth1"] == Interface(10)
    assert OpenFabric().speaker(()) is None


def test_what_frr_8_says() -> None:
    """It has no list of instances, and of the database one entry."""
    answers = vtysh.answers((DATA / "openfabric-8.4.txt").read_text())
    speaker = OpenFabric().speaker(answers)
    assert speaker
    assert (speaker.router, speaker.interfaces["eth1"].cost) == ("0100.5000.1001", 10)
    assert [one.router for one in OpenFabric().adjacencies(answers) or ()] == ["node2"]


def test_a_drained_host_is_diagnosed(mesh: Topology) -> None:
    text = (DATA / "openfabric-neighbors.json").read_text() + (DATA / "openfabric-overload.txt").read_text()
    found = list(status.diagnose(mesh, {"node1": status.host_status(mesh, vtysh.answers(text), ())}))
    assert [(one.issue, one.evidence) for one in found] == [
        ("traffic-kept-away", "traffic is diverted because fabricd has `set-overload-bit`")
    ]


async def test_an_answer_in_another_form_is_told_with_its_command(mesh: Topology, converged: Hosts) -> None:
    converged["node2"].frr[OPENFABRIC]["areas"][0]["circuits"] = [{"adj": "node1"}]
    with pytest.raises(ParseError, match=r"answers in a known format \(KeyError: 'interface'\)"):
        await verify(mesh, converged)


async def test_the_gate_names_the_missing_adjacencies(mesh: Topology, converged: Hosts) -> None:
    assert await verify(mesh, converged) == []
    converged["node2"].frr[OPENFABRIC]["areas"][0]["circuits"] = [{"circuit": 0}]
    assert [(p.host, p.what, p.seen) for p in await verify(mesh, converged)] == [
        ("node2", "OpenFabric adjacency with node1 on eth2", "no neighbour"),
        ("node2", "OpenFabric adjacency with node3 on eth1", "no neighbour"),
    ]


# --- one protocol after the other


FOLLOWS = [("fabricd", "ospfd"), ("fabricd",), ("fabricd", "watched")]
"""What a host runs one after the other; `watched`: BFD may take fabricd's adjacencies down."""


class Changing(FrrHost):
    """A host that had OSPF; `finds` says whether fabricd has found the other hosts."""

    def __init__(self, mesh: Topology, name: str) -> None:
        super().__init__(name)
        self.loads: list[tuple[str, ...]] = []
        self.files.update(Frr(golden.topology("triangle")).render(mesh.node(name)))
        super().start()
        self.others = [f"{node.loopback}/32" for node in mesh.nodes if node.name != name]
        self.finds(self.others)

    def finds(self, prefixes: list[str]) -> None:
        self.on("*vtysh -c show ip route openfabric json", json.dumps({prefix: [{}] for prefix in prefixes}, indent=1))

    def start(self) -> None:
        super().start()
        running = parse.enabled_daemons(self.files[DAEMONS].content.decode()) & {"ospfd", "fabricd"}
        watched = {"watched"} if "openfabric bfd" in self.files[CONF].content.decode() else set()
        self.loads.append(tuple(sorted(running | watched)))


@pytest.fixture
def hosts(mesh: Topology) -> dict[str, Changing]:
    return {node.name: Changing(mesh, node.name) for node in mesh.nodes}


async def change(mesh: Topology, hosts: dict[str, Changing], *names: str, by: type[Frr] = Frr) -> None:
    """Let these hosts change, or all."""
    cluster = cluster_of(mesh, hosts)
    await asyncio.gather(*(by(mesh).apply(mesh.node(name), hosts[name], cluster) for name in names or hosts))


async def test_openfabric_finds_every_host_before_ospf_ends(mesh: Topology, hosts: dict[str, Changing]) -> None:
    await change(mesh, hosts)
    host = hosts["node1"]
    assert host.loads == FOLLOWS
    assert [line.split()[0] for line in host.ran] == ["sh", "systemctl", "systemctl", "systemctl"]
    assert host.stdins[0].decode().splitlines()[-1] == "ip protocol openfabric route-map meshctl-source"
    assert host.files[CONF] == Frr(mesh).render(mesh.node("node1"))[CONF]
    host.forget()
    await change(mesh, hosts)
    assert (host.ran, host.written) == ([], [])


async def test_ospf_stays_while_another_host_does_not_follow(mesh: Topology, hosts: dict[str, Changing]) -> None:
    hosts["node3"].finds([])
    for _ in range(2):  # the second run meets what the first one left
        with pytest.raises(WaitError, match=r"routes are missing on node3 \(10\.50\.1\.1, 10\.50\.1\.2\)"):
            await change(mesh, hosts, "node1", by=Hasty)
    assert hosts["node1"].loads == [("fabricd", "ospfd")]
    assert "router ospf\n" in hosts["node1"].files[CONF].content.decode()
    hosts["node3"].finds(hosts["node3"].others)
    await change(mesh, hosts)
    assert hosts["node1"].loads == FOLLOWS


async def test_bfd_waits_until_ospf_has_ended_everywhere(mesh: Topology, hosts: dict[str, Changing]) -> None:
    """An ospfd that ends takes its BFD sessions down at the other end, whoever else uses them there."""
    with pytest.raises(WaitError, match=r"OSPF to stop on all hosts before continuing on node1.*on node2, node3"):
        await change(mesh, hosts, "node1", by=Hasty)
    assert hosts["node1"].loads == FOLLOWS[:2]


async def test_without_bfd_nothing_has_to_wait_for_it(mesh: Topology, hosts: dict[str, Changing]) -> None:
    unwatched = with_bfd(mesh, profile="none")
    await change(unwatched, hosts, "node1", by=Hasty)
    assert hosts["node1"].loads == FOLLOWS[:2]
