"""FRR where the hosts are routers of the uplink."""

from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.roles.frr import parse
from meshctl.roles.frr.role import Frr
from meshctl.roles.frr.vty import DAEMONS
from meshctl.topology import Topology, loads
from meshctl.topology.bgp import BgpSection
from tests import uplink6
from tests.fakes.frr_host import FrrHost, apply
from tests.roles import golden
from tests.roles.frr.routed_topologies import configuration

RUNNING = Path(__file__).parent / "data" / "running-uplink.conf"


@pytest.fixture
def mesh() -> Topology:
    return golden.topology("uplink")


def changed(mesh: Topology, **settings: object) -> Topology:
    assert mesh.uplink
    assert mesh.uplink.bgp
    bgp = BgpSection.model_validate({**mesh.uplink.bgp.model_dump(), **settings})
    return replace(mesh, uplink=mesh.uplink.model_copy(update={"bgp": bgp}))


def test_what_frr_shows_is_what_was_rendered(mesh: Topology) -> None:
    """The output is that of FRR 10.3 in a network namespace."""
    assert parse.differences(configuration(mesh), RUNNING.read_text()) == ""


def test_the_same_with_ipv6_to_the_provider() -> None:
    seen = RUNNING.with_name("running-uplink6.conf").read_text()
    assert parse.differences(configuration(loads(uplink6.text(), Path("t.yaml"))), seen) == ""


def test_without_a_shared_gateway_there_is_no_vrrp(mesh: Topology) -> None:
    alone = changed(mesh, vrrp=None)
    assert "vrrp" not in configuration(alone)
    daemons = Frr(alone).render(mesh.nodes[0])[DAEMONS].content.decode()
    assert "\nbgpd=yes\n" in daemons
    assert "\nvrrpd=no\n" in daemons


def test_nothing_is_announced_unless_stated(mesh: Topology) -> None:
    assert "ip prefix-list meshctl-own seq 5 deny any\n" in configuration(changed(mesh, announce=[]))
    single = configuration(changed(mesh, announce=["198.51.100.7/32"]))
    assert "ip prefix-list meshctl-own seq 5 permit 198.51.100.7/32\n" in single


def test_a_mesh_without_ipv4_has_router_ids_all_the_same(mesh: Topology) -> None:
    six = replace(golden.topology("ipv6-only"), uplink=mesh.uplink)
    assert "\n bgp router-id 0.0.0.1\n" in configuration(six)


async def test_bgpd_is_started_by_a_reload(mesh: Topology) -> None:
    """The mesh continues while the hosts become routers, and when they are none any more."""
    assert mesh.uplink
    plain = replace(mesh, uplink=mesh.uplink.model_copy(update={"bgp": None}))
    host = FrrHost()
    await apply(plain, host)
    host.forget()
    await apply(mesh, host)
    assert "systemctl reload frr.service" in host.ran
    assert not any("restart" in line for line in host.ran)
    host.forget()
    taken_back = "vtysh -c configure terminal -c interface br-uplink -c no vrrp 5"
    host.on(taken_back)
    await apply(plain, host)
    assert host.ran == [taken_back, "systemctl reload frr.service"]
