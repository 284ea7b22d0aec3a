"""Pools and networks of the owner's, in which each member has a value of its own."""

import json
from dataclasses import replace

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from meshctl.roles.incus import member_config, membership
from meshctl.roles.incus.parse import Key
from meshctl.roles.incus.role import IncusRole
from meshctl.topology import Topology
from meshctl.topology.networks import NetworkSection
from meshctl.topology.pools import PoolSection
from tests.fakes import incus as incusworld
from tests.fakes.incus import IncusHost, World
from tests.roles.incus.running_cluster import resource

FAST, LAN = Key("storage-pool", "fast", "source"), Key("network", "lan", "parent")


def rows(member: str, folder: str, nic: str) -> list[list[str]]:
    return [[member, "storage-pool", "fast", "source", folder], [member, "network", "lan", "parent", nic]]


@pytest.fixture
def grown(incus: World) -> World:
    """Two hosts are members; the third is new, and its predecessor offline."""
    incus.found("node1", "node2", "node3")
    incus.daemons["node3"].clustered = ""
    incus.daemons["node3"].config.clear()
    incus.status["node3"] = "Offline"
    incus.pools["fast"] = resource("fast", driver="dir")
    incus.networks["lan"] = resource("lan", type="physical")
    incus.own = [*rows("node1", "/srv/fast", "eth5"), *rows("node2", "/srv/fast", "eth5"), *rows("node3", "/x", "eth9")]
    return incus


def mesh(triangle: Topology, hosts: dict[str, IncusHost], said: str = "") -> Cluster:
    for name in ("node1", "node2"):
        hosts[name].on("test -e /var/lib/incus/cluster.crt")
    hosts["node3"].on("sh -c *", said)
    return incusworld.cluster(triangle, hosts, [])


async def test_a_successor_joins_with_the_values_of_its_predecessor(
    triangle: Topology, hosts: dict[str, IncusHost], grown: World
) -> None:
    cluster, node = mesh(triangle, hosts), triangle.nodes[2]
    await IncusRole(triangle).foresee(cluster)
    assert hosts["node3"].queried[-1].endswith(" sh /x eth9")
    grown.tables.running.clear()
    hosts["node1"].slow = 0.01  # its database doesn't forget the member by itself
    await membership.remove_member(node, hosts["node3"], cluster)
    assert json.loads(grown.config[f"{member_config.RECORD}node3"]) == [row[1:] for row in rows("node3", "/x", "eth9")]
    del grown.status["node3"]
    hosts["node3"].on("* open-disks *")
    role = IncusRole(triangle)
    await role.prepare(cluster)
    await role.apply(node, hosts["node3"], cluster)
    assert grown.stated["node3"] == {"fast": "/x", "lan": "eth9"}
    assert not grown.config[f"{member_config.RECORD}node3"], "nobody needs it any more"


async def test_what_a_new_host_lacks_is_known_before_anything_is_forgotten(
    triangle: Topology, hosts: dict[str, IncusHost], grown: World
) -> None:
    cluster = mesh(triangle, hosts, "there is no directory /x\nthere is no NIC eth9\n")
    with pytest.raises(RefusedError, match="node3: there is no directory /x; node3: there is no NIC eth9"):
        await IncusRole(triangle).foresee(cluster)
    assert incusworld.changes(hosts) == []
    assert "node3" in grown.members


async def test_a_new_host_inherits_the_common_values_and_the_owner_decides_the_others(
    triangle: Topology, hosts: dict[str, IncusHost], grown: World
) -> None:
    grown.own = [*rows("node1", "/srv/fast", "eth5"), *rows("node2", "/srv/fast", "eth6")]
    assert await member_config.inherited_values(triangle.nodes[2], hosts["node1"]) == {FAST: "/srv/fast"}
    with pytest.raises(RefusedError, match="network lan needs a `parent`") as caught:
        await member_config.join_values(triangle, triangle.nodes[2], hosts["node1"])
    key, _, text = caught.value.advice.partition("incus config set ")[2].strip("'").partition("=")
    grown.config[key] = text.replace("VALUE", "eth7")
    found = await member_config.join_values(triangle, triangle.nodes[2], hosts["node1"])
    assert (found[FAST], found[LAN]) == ("/srv/fast", "eth7")


def test_what_a_pool_was_made_from_counts_and_not_what_became_of_it() -> None:
    found = member_config.by_member(
        [
            ("node1", "storage-pool", "z", "volatile.initial_source", "/dev/sdc"),
            ("node1", "storage-pool", "z", "source", "z"),
            ("node1", "storage-pool", "d", "source", "/var/lib/incus/storage-pools/d"),
        ]
    )
    assert found == {"node1": {Key("storage-pool", "z", "source"): "/dev/sdc", Key("storage-pool", "d", "source"): ""}}


async def test_hosts_without_incus_foresee_nothing(triangle: Topology) -> None:
    bare = {node.name: FakeHost(node.name).on("test *", status=1) for node in triangle.nodes}
    await IncusRole(triangle).foresee(incusworld.cluster(triangle, bare, []))  # type: ignore[arg-type]


async def test_what_the_topology_declares_is_stated_as_there(
    triangle: Topology, hosts: dict[str, IncusHost], grown: World
) -> None:
    """Whatever the members have; and the folder is made before Incus looks for it."""
    storage = {"fast": PoolSection(driver="dir", source="/srv/fast", nodes={"node3": "/srv/other"})}
    networks = {"lan": NetworkSection(type="physical", nic="eth7")}
    declared = replace(triangle, incus=triangle.incus.model_copy(update={"storage": storage, "networks": networks}))
    node = declared.nodes[2]
    found = await member_config.join_values(declared, node, hosts["node1"])
    assert (found[FAST], found[LAN]) == ("/srv/other", "eth7")
    assert member_config.pool_directories(declared, node) == [("fast", "/srv/other")]
    await IncusRole(declared).foresee(mesh(declared, hosts))
    assert hosts["node3"].queried[-1].endswith(" sh eth7")
