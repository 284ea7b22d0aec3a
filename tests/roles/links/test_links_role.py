"""The links role against fake hosts whose kernel is a dictionary."""

from dataclasses import replace
from ipaddress import IPv4Interface
from typing import Any

import pytest

from meshctl.errors import ParseError, RefusedError
from meshctl.roles.links.networkd import DIRECTORY, PREFIX
from meshctl.roles.links.role import Links
from meshctl.topology import Topology
from tests.roles.links.kernels import ALL, OURS, TIMES, Kernel, apply, looked_at, networkd, steps


async def test_only_the_first_run_writes_and_reloads(mesh: Topology, kernels: dict[str, Kernel]) -> None:
    host = await apply(mesh, kernels)
    assert host.ran == ["networkctl reload"]
    assert host.written == [f"{DIRECTORY}/{PREFIX}{nic}.network" for nic in ("eth1", "eth2", "eth3", "lo")]
    await apply(mesh, kernels)
    assert host.ran == host.written == host.safeguards == []


@pytest.mark.parametrize(
    ("nic", "change", "reason"),
    [("eth1", {"addresses": set()}, "eth1 lacks 192.168.11.1/30"), ("eth2", {"mtu": 1400}, "eth2 has MTU 1400"),
     ("eth1", {"up": False}, "eth1 is down"), ("lo", {"addresses": set()}, "lo lacks 10.50.1.1/32")],
)  # fmt: skip
async def test_drift_is_repaired_without_touching_files(
    mesh: Topology, kernels: dict[str, Kernel], nic: str, change: dict[str, Any], reason: str
) -> None:
    await apply(mesh, kernels)
    kernels["node1"].nics[nic] |= change
    kernels["node1"].show()
    problems = await Links(mesh).verify(looked_at(mesh, kernels))
    assert any(reason in problem.what for problem in problems)
    host = await apply(mesh, kernels)
    assert host.ran == [f"networkctl reconfigure {nic}"]
    assert host.written == []
    assert steps(host) == ["arm", "fresh confirm"]


async def test_killed_between_writing_and_reload(mesh: Topology, kernels: dict[str, Kernel]) -> None:
    kernel = kernels["node1"]
    await apply(mesh, kernels)
    index = list(kernel.nics).index("eth1") + 1
    times = f"200.1 {DIRECTORY}/{PREFIX}eth1.network\n{{}} /run/systemd/netif/links/{index}\n"
    kernel.host.on(TIMES, times.format("200.0"))

    def read() -> None:
        kernel.host.on(TIMES, times.format("200.2"))

    kernel.host.on("networkctl reload", then=read)
    assert (await apply(mesh, kernels)).ran == ["networkctl reload"]


async def test_nic_that_left_the_mesh_loses_address_and_file(mesh: Topology, kernels: dict[str, Kernel]) -> None:
    kernel = kernels["node1"]
    await apply(mesh, kernels)
    stale = f"{DIRECTORY}/{PREFIX}eth7.network"
    kernel.nics["eth7"] = {"up": True, "mtu": 1500, "addresses": {IPv4Interface("192.168.11.5/30")}}
    kernel.show()
    kernel.host.on(OURS, f"{stale}:Name=eth7\n{stale}:Address=192.168.11.5/30\n")

    def remove_address() -> None:
        kernel.nics["eth7"]["addresses"] = set()
        kernel.show()

    kernel.host.on("ip addr del *", then=remove_address).on("rm -f -- *")
    host = await apply(mesh, kernels)
    assert host.ran == ["ip addr del 192.168.11.5/30 dev eth7", f"rm -f -- {stale}", "networkctl reload"]


async def test_networkd_is_started_where_nothing_else_depends_on_it(mesh: Topology, kernels: dict[str, Kernel]) -> None:
    kernel = kernels["node1"]
    kernel.host.on("systemctl show *", networkd("inactive")).on(ALL, "")
    kernel.host.on("sh -c systemctl enable --now systemd-networkd.service *", then=kernel.configure)
    assert len((await apply(mesh, kernels)).ran) == 1


async def test_networkd_is_not_started_over_files_it_never_used(mesh: Topology, kernels: dict[str, Kernel]) -> None:
    kernel = kernels["node1"]
    kernel.host.on("systemctl show *", networkd("inactive"))
    with pytest.raises(RefusedError, match=r"10-management\.network"):
        await apply(mesh, kernels)
    assert kernel.host.written == kernel.host.ran == []


async def test_networkd_is_enabled(mesh: Topology, kernels: dict[str, Kernel]) -> None:
    await apply(mesh, kernels)
    kernels["node1"].host.on("systemctl show *", networkd(at_boot="disabled")).on("systemctl enable *")
    assert (await apply(mesh, kernels)).ran == ["systemctl enable systemd-networkd.service"]


async def test_output_that_is_no_list_of_interfaces(mesh: Topology, kernels: dict[str, Kernel]) -> None:
    kernels["node1"].host.on("ip -j addr show", "what?")
    with pytest.raises(ParseError):
        await apply(mesh, kernels)


@pytest.fixture
async def healthy(mesh: Topology, kernels: dict[str, Kernel]) -> dict[str, Kernel]:
    for name in kernels:
        await apply(mesh, kernels, name)
    return kernels


async def test_gate_asks_over_every_cable_from_both_ends(mesh: Topology, healthy: dict[str, Kernel]) -> None:
    assert await Links(mesh).verify(looked_at(mesh, healthy)) == []
    pings = [line for kernel in healthy.values() for line in kernel.host.queried if line.startswith("ping")]
    assert len(pings) == 2 * len(mesh.cables)
    assert "ping -n -q -M do -s 1472 -c 1 -W 1 -I eth1 192.168.11.2" in pings


async def test_cable_that_carries_only_small_packets(mesh: Topology, healthy: dict[str, Kernel]) -> None:
    healthy["node1"].host.on("ping *-s 1472 *-I eth1 *", status=1)
    [problem] = await Links(mesh).verify(looked_at(mesh, healthy))
    assert problem.what == "node1:eth1 <-> node2:eth2 does not carry its MTU"
    assert problem.seen == "84 bytes pass, 1500 don't"


async def test_dead_cable_is_named(mesh: Topology, healthy: dict[str, Kernel]) -> None:
    healthy["node1"].host.on("ping *-I eth1 *", status=1)
    [problem] = await Links(mesh).verify(looked_at(mesh, healthy))
    assert problem.what == "no answer over node1:eth1 <-> node2:eth2"
    assert "192.168.11.2 (node2:eth2)" in problem.expected


async def test_gate_waits_for_the_packages_where_ping_is_missing(mesh: Topology, healthy: dict[str, Kernel]) -> None:
    for kernel in healthy.values():
        kernel.host.on("sh -c command -v ping", "/usr/bin/ping\n")
    role = Links(mesh)
    await role.prepare(looked_at(mesh, healthy))
    assert role.awaits() == frozenset()
    healthy["node2"].host.on("sh -c command -v ping", status=127).on("ping *", status=127)
    await role.prepare(looked_at(mesh, healthy))
    assert role.awaits() == {"system"}
    problems = await role.verify(looked_at(mesh, healthy))
    assert {(p.host, p.what, p.final) for p in problems} == {("node2", "ping is not installed", False)}


async def test_cluster_without_uplink_leaves_the_other_nics_alone(mesh: Topology) -> None:
    alone = replace(mesh, uplink=None, nodes=tuple(replace(node, uplink_nic=None) for node in mesh.nodes))
    assert not [path for path in Links(alone).render(alone.nodes[0]) if "eth3" in path]
