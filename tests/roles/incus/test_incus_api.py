"""Where members answer clients: from the start, and after the topology or the hosts have changed."""

import json
from dataclasses import replace

import pytest

from meshctl.roles.incus.sockets import canonical, covers
from meshctl.topology import Topology
from meshctl.topology.incus_section import Incus
from tests.fakes.incus import IncusHost, World
from tests.fakes.incus_runs import bootstrap, verify

RESTART = "systemctl restart incus.service"
MEMBERS, CLIENTS = "10.50.1.2:8443", "172.31.0.12:8443"


def change(address: str) -> str:
    return f"incus config set --target node2 core.https_address={address}"


async def again(topology: Topology, hosts: dict[str, IncusHost]) -> list[str]:
    """What another run changes on the second host; and then a third one nothing."""
    hosts["node2"].ran.clear()
    await bootstrap(topology, hosts)
    changes = list(hosts["node2"].ran)
    await bootstrap(topology, hosts)
    assert hosts["node2"].ran == changes
    return changes


@pytest.mark.parametrize(
    ("stated", "sockets"),
    [("management", {MEMBERS, CLIENTS}), ("mesh", {MEMBERS}), ("all", {"*:8443"})],
)
async def test_new_members_answer_where_the_topology_says_without_a_restart(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, stated: str, sockets: set[str]
) -> None:
    topology = replace(triangle, incus=Incus(api=stated))  # type: ignore[arg-type]
    await bootstrap(topology, hosts)
    assert incus.daemons["node2"].sockets >= sockets
    assert incus.daemons["node2"].config["cluster.https_address"] == MEMBERS
    assert RESTART not in hosts["node2"].ran
    assert await again(topology, hosts) == []


async def test_a_member_that_closed_its_cluster_address_during_the_join_is_restarted(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.daemons["node2"].loses_socket = True
    await bootstrap(triangle, hosts)
    assert incus.daemons["node2"].sockets == {MEMBERS, CLIENTS}
    assert [name for name, host in hosts.items() if RESTART in host.ran] == ["node2"]


async def test_a_running_cluster_opens_them_one_member_after_the_other(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    await bootstrap(replace(triangle, incus=Incus(api="mesh")), hosts)
    assert await again(triangle, hosts) == [change(CLIENTS), RESTART]
    assert incus.daemons["node2"].sockets == {MEMBERS, CLIENTS}


async def test_a_run_that_was_killed_before_the_restart_is_continued(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    await bootstrap(replace(triangle, incus=Incus(api="mesh")), hosts)
    incus.daemons["node2"].move(CLIENTS)
    assert incus.daemons["node2"].sockets == {CLIENTS}
    assert await again(triangle, hosts) == [RESTART]


async def test_an_address_that_came_after_incus_had_started_is_opened(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    await bootstrap(triangle, hosts)
    incus.daemons["node2"].sockets.remove(CLIENTS)
    assert await verify(triangle, hosts) == ["node2: Incus is not listening for clients"]
    unset = "incus config unset --target node2 core.https_address"
    assert await again(triangle, hosts) == [unset, change(CLIENTS)]


async def test_a_host_with_another_address_answers_there(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    await bootstrap(triangle, hosts)
    nodes = [replace(node, management=f"198.51.100.{node.id}") for node in triangle.nodes]
    assert await again(replace(triangle, nodes=tuple(nodes)), hosts) == [change("198.51.100.2:8443")]


async def test_an_address_that_is_translated_on_the_way_is_not_opened(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.translated = {node.management for node in triangle.nodes}
    await bootstrap(triangle, hosts)
    assert incus.daemons["node2"].sockets == {MEMBERS}
    assert await again(triangle, hosts) == []


async def test_all_addresses_that_were_opened_by_hand_stay_open_until_the_topology_says_otherwise(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    await bootstrap(triangle, hosts)
    daemon = incus.daemons["node2"]
    daemon.config["core.https_address"] = ":8443"
    daemon.start()
    assert await again(triangle, hosts) == []
    stated = replace(triangle, incus=Incus(api="management"))
    assert await again(stated, hosts) == [change(CLIENTS), RESTART]


@pytest.mark.parametrize(
    ("stated", "taken"),
    [
        ("192.0.2.1", "192.0.2.1:8443"),
        ("192.0.2.1:443", "192.0.2.1:443"),
        ("fd00::1", "[fd00::1]:8443"),
        ("[::]", "[::]:8443"),
        (":8443", ":8443"),
        ("host.lan", "host.lan:8443"),
        ("", ""),
    ],
)
def test_a_port_may_be_left_out(stated: str, taken: str) -> None:
    assert canonical(stated) == taken


@pytest.mark.parametrize(
    ("socket", "address", "answered"),
    [
        ("192.0.2.1:8443", "192.0.2.1:8443", True),
        ("192.0.2.1:8443", "192.0.2.1:443", False),
        ("*:8443", "[fd00::1]:8443", True),
        ("0.0.0.0:8443", "192.0.2.1:8443", True),
        ("0.0.0.0:8443", "[fd00::1]:8443", False),
        ("[::]:8443", ":8443", True),
        ("10.50.1.1:8443", "10.50.1.11:8443", False),
        ("", "192.0.2.1:8443", False),
    ],
)
def test_what_a_socket_covers(socket: str, address: str, answered: bool) -> None:  # noqa: FBT001
    assert covers(socket, address) is answered


async def test_a_host_with_a_dns_name_answers_at_its_management_nics_address(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    nodes = tuple(replace(node, management=f"{node.name}.lan") for node in triangle.nodes)
    for node in triangle.nodes:
        entries = [{"local": address, "scope": "global"} for address in ("fd00::7", node.management)]
        hosts[node.name].on("ip -j addr show dev eth0", json.dumps([{"addr_info": entries}]))
    await bootstrap(replace(triangle, nodes=nodes), hosts)
    assert incus.daemons["node2"].sockets == {MEMBERS, CLIENTS}
