"""A cable that carries one way only: two silent ends, and OSPF knows which of them is deaf."""

import json

from meshctl.contract.condition import State
from meshctl.host.fake import FakeHost
from meshctl.roles.links import direction
from meshctl.roles.links.cables import ping_all
from meshctl.roles.links.status import derive_condition
from meshctl.topology import End
from tests.clusters import cluster_of
from tests.roles.links.link_states import MESH, NOTHING, looks

DEAF = End("node1", "eth2")
CABLE = next(i for i, cable in enumerate(MESH.cables) if DEAF in {cable.a, cable.b})


def mesh(*, heard_by_node3: bool = True) -> dict[str, FakeHost]:
    """node1:eth2 hears nothing; node3:eth1 continues hearing it, or not."""
    hosts = {}
    for node in MESH.nodes:
        hearing = [port for port in node.ports if port.cable != CABLE or (node.name == "node3" and heard_by_node3)]
        said = {str(MESH.node(p.peer).loopback): [{"ifaceName": f"{p.nic}:{p.ip}"}] for p in hearing}
        host = FakeHost(node.name).on("*vtysh -c show ip ospf neighbor json", json.dumps({"neighbors": said}))
        host.on("ping *")
        for port in node.ports:
            if port.cable == CABLE:
                host.on(f"ping * -I {port.nic} *", status=1)
        hosts[node.name] = host
    return hosts


async def test_the_end_that_hears_nothing_is_named() -> None:
    assert await direction.one_way_cables(MESH, mesh(), [CABLE]) == {CABLE: DEAF}
    assert await direction.one_way_cables(MESH, mesh(heard_by_node3=False), [CABLE]) == {}
    assert await direction.one_way_cables(MESH, {}, [CABLE]) == {}


async def test_the_gate_has_one_problem_for_both_ends() -> None:
    [problem] = await ping_all(cluster_of(MESH, mesh()))
    assert (problem.host, problem.what) == (
        "node1",
        "node1:eth2 <-> node3:eth1 works in one direction only: node1:eth2 receives nothing",
    )
    both = await ping_all(cluster_of(MESH, mesh(heard_by_node3=False)))
    assert [problem.host for problem in both] == ["node1", "node3"]


def test_status_has_the_same_one() -> None:
    found = derive_condition(MESH, looks(**{f"cable{CABLE}": NOTHING}), {}, {CABLE: DEAF})
    assert found.state is State.DEGRADED
    assert [problem.what for problem in found.problems] == [
        "node1:eth2 <-> node3:eth1 works in one direction only: node1:eth2 receives nothing"
    ]
