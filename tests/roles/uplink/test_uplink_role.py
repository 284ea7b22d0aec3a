"""The hosts as routers of the uplink, against fake hosts that say what real ones said."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.contract.condition import State
from meshctl.host.fake import FakeHost
from meshctl.roles.uplink import parse, removal, status
from meshctl.roles.uplink.role import SCRIPT, UNIT, UNIT_FILE, UplinkRole
from meshctl.services.network import vtysh
from meshctl.topology import Topology, loads
from tests import uplink6
from tests.clusters import cluster_of
from tests.roles import golden

ANSWERS = (Path(__file__).parent / "data" / "answers.txt").read_text()
"""One host that is alone on the uplink with two providers, and announces one network of Incus'."""
WAYS = json.dumps([{"dst": "default", "nexthops": [{"gateway": f"203.0.113.{n}", "dev": "br-uplink"} for n in (2, 3)]}])
SHOW = "systemctl show *"


@pytest.fixture
def mesh() -> Topology:
    return golden.topology("uplink")


class Router(FakeHost):
    """A host whose unit makes what its script then no longer misses."""

    def __init__(self, name: str = "node1") -> None:
        super().__init__(name)
        self.on(SHOW, f"Id={UNIT}\nActiveState=inactive\nUnitFileState=\nNeedDaemonReload=no\n")
        self.on(f"{SCRIPT} check", "no 203.0.113.1 on vrrp4-5\n")
        self.on("systemctl daemon-reload")
        self.on(f"systemctl enable {UNIT}")
        self.on(f"systemctl restart {UNIT}", then=self.up)
        self.on("sh -c for p*")
        self.on("perl - bgpd *", ANSWERS if name == "node1" else ANSWERS.replace('"Master"', '"Backup"'))
        self.on("ip -j -4 route show table 179 default", WAYS)

    def up(self) -> None:
        self.on(SHOW, f"Id={UNIT}\nActiveState=active\nUnitFileState=enabled\nNeedDaemonReload=no\n")
        self.on(f"{SCRIPT} check")

    def forget(self) -> None:
        self.ran.clear()
        self.written.clear()


async def apply(mesh: Topology, host: FakeHost) -> None:
    await UplinkRole(mesh).apply(mesh.nodes[0], host, cluster_of(mesh, [host]))


def routers(mesh: Topology) -> dict[str, Router]:
    hosts = {node.name: Router(node.name) for node in mesh.nodes}
    for host in hosts.values():
        host.up()
    return hosts


async def problems(mesh: Topology, hosts: dict[str, Router]) -> list[tuple[str, str, str]]:
    found = await UplinkRole(mesh).verify(cluster_of(mesh, hosts))
    return [(one.host, one.what, one.seen) for one in found]


def test_files_are_as_reviewed() -> None:
    golden.check(__file__, UplinkRole, ["uplink", "colo"])


async def test_a_later_run_changes_nothing_unless_a_rule_was_removed(mesh: Topology) -> None:
    host = Router()
    await apply(mesh, host)
    assert host.written == [UNIT_FILE, SCRIPT]
    assert host.ran == [f"systemctl enable {UNIT}", f"systemctl restart {UNIT}"]
    host.forget()
    await apply(mesh, host)
    assert (host.ran, host.written) == ([], [])
    host.on(f"{SCRIPT} check", "no rule 1790 iif br-uplink lookup 179\n")
    await apply(mesh, host)
    assert host.ran == [f"systemctl restart {UNIT}"]


@pytest.mark.parametrize(
    ("at_boot", "enabling"),
    [("disabled", [f"systemctl enable {UNIT}"]), ("enabled", [])],
    ids=["a new unit", "a changed unit"],
)
async def test_killed_after_writing_the_files(mesh: Topology, at_boot: str, enabling: list[str]) -> None:
    host = Router()
    host.files.update(UplinkRole(mesh).render(mesh.nodes[0]))
    host.on(SHOW, f"Id={UNIT}\nActiveState=inactive\nUnitFileState={at_boot}\nNeedDaemonReload=yes\n")
    await apply(mesh, host)
    assert host.ran == [*enabling, "systemctl daemon-reload", f"systemctl restart {UNIT}"]


async def test_another_device_takes_the_place_of_the_former(mesh: Topology) -> None:
    """The script that made it takes it away: the new one doesn't know its name."""
    host = Router()
    await apply(mesh, host)
    host.forget()
    assert mesh.uplink
    assert mesh.uplink.bgp
    other = replace(mesh, uplink=mesh.uplink.model_copy(update={"bgp": mesh.uplink.bgp.model_copy(update={"vrrp": 7})}))
    before = host.files[SCRIPT]
    seen: list[bool] = []
    host.on(f"systemctl stop -- {UNIT}", then=lambda: seen.append(host.files[SCRIPT] == before))
    host.on(f"{SCRIPT} check", "no 203.0.113.1 on vrrp4-7\n")
    await apply(other, host)
    assert seen == [True]
    assert host.ran[-1] == f"systemctl restart {UNIT}"


async def test_without_bgp_nothing_is_made_and_what_was_made_goes(mesh: Topology) -> None:
    assert mesh.uplink
    plain = replace(mesh, uplink=mesh.uplink.model_copy(update={"bgp": None}))
    host = Router()
    await apply(plain, host)
    assert (host.ran, host.written) == ([], [])
    host.up()
    host.on("sh -c for p*", f"{SCRIPT}\n{UNIT_FILE}\n")
    for command in ("stop", "disable"):
        host.on(f"systemctl {command} -- {UNIT}")
    host.on("rm -rf *")
    await apply(plain, host)
    assert host.ran[0] == f"systemctl stop -- {UNIT}"
    assert host.ran[-2:] == [f"rm -rf --one-file-system -- {SCRIPT} {UNIT_FILE}", "systemctl daemon-reload"]


async def test_a_session_by_ipv6_is_one_of_its_own() -> None:
    mesh = loads(uplink6.text(), Path("t.yaml"))
    hosts = routers(mesh)
    (first, *_), asked = await problems(mesh, hosts), hosts["node1"].queried
    assert first == ("node1", "no BGP session with provider1 over IPv6", "bgpd does not answer")
    assert any("show bgp ipv6 unicast neighbors 2001:db8:7::3 advertised-routes json" in line for line in asked)
    six = {"ipv6Unicast": {"peers": {f"2001:db8:7::{n}": {"state": vtysh.ESTABLISHED} for n in (2, 3)}}}
    advertised = {"advertisedRoutes": {"2001:db8:8:1::/64": {}}}
    for host in hosts.values():
        host.on("perl - bgpd *", host.answers["perl - bgpd *"].stdout + json.dumps(six) + "\n" + json.dumps(advertised))
    assert await problems(mesh, hosts) == []
    advertised["advertisedRoutes"] = {"2001:db8:9::/64": {}}
    hosts["node2"].on("perl - bgpd *", hosts["node2"].answers["perl - bgpd *"].stdout + "\n" + json.dumps(advertised))
    assert [what for _, what, _ in await problems(mesh, hosts)] == [
        "prefixes that are not yours are announced to the provider"
    ]


def test_what_frr_says() -> None:
    up = vtysh.ESTABLISHED
    assert vtysh.sessions(ANSWERS) == {"127.0.0.1": up, "203.0.113.2": up, "203.0.113.3": up}
    assert parse.announced_prefixes(ANSWERS) == {"198.51.100.0/25"}
    assert parse.vrrp(ANSWERS) == "Master"
    assert parse.default_gateways(WAYS) == {"203.0.113.2", "203.0.113.3"}
    assert parse.default_gateways('[{"dst":"default","gateway":"203.0.113.2","dev":"br-uplink"}]') == {"203.0.113.2"}
    silent = "bgpd is not running\nvrrpd is not running\n"
    assert (vtysh.sessions(silent), parse.announced_prefixes(silent), parse.vrrp(silent)) == ({}, frozenset(), "")


@pytest.mark.parametrize(
    ("spoil", "what", "seen"),
    [
        (lambda host: host.on("perl - bgpd *", ANSWERS.replace('"state":"Established"', '"state":"Connect"')),
         "no BGP session with provider1", "Connect"),
        (lambda host: host.on("perl - bgpd *", status=3), "no BGP session with provider1", "bgpd does not answer"),
        (lambda host: host.on("ip -j -4 route *", "", status=2), "no default route through provider1", "none"),
        (lambda host: host.on("perl - bgpd *", ANSWERS.replace("198.51.100.0/25", "10.50.9.1/32")),
         "prefixes that are not yours are announced to the provider", "10.50.9.1/32"),
        (lambda host: host.on(f"{SCRIPT} check", "no rule 32790  lookup 179\n"),
         "no rule 32790  lookup 179", "no rule 32790  lookup 179"),
    ],
)  # fmt: skip
async def test_faults(mesh: Topology, spoil: Callable[[Router], object], what: str, seen: str) -> None:
    hosts = routers(mesh)
    spoil(hosts["node1"])
    assert ("node1", what, seen) in await problems(mesh, hosts)


async def test_one_host_has_the_gateway(mesh: Topology) -> None:
    hosts = routers(mesh)
    assert await problems(mesh, hosts) == []
    hosts["node2"].on("perl - bgpd *", ANSWERS)
    seen = "node1 Master, node2 Master, node3 Backup"
    assert await problems(mesh, hosts) == [("node1", "the uplink's gateway is held by several hosts", seen)]
    hosts["node2"].on("perl - bgpd *", ANSWERS.replace('"Master"', '"Initialize"'))
    seen = "node1 Master, node2 Initialize, node3 Backup"
    assert await problems(mesh, hosts) == [("node2", "the uplink's gateway has the wrong VRRP state", seen)]


async def test_status_tells_who_has_the_gateway(mesh: Topology) -> None:
    hosts = routers(mesh)
    found = await status.condition(cluster_of(mesh, hosts))
    assert found
    assert found.state is State.HEALTHY
    assert found.detail == "6 of 6 BGP sessions with the provider; the gateway address is held by node1"
    for host in hosts.values():
        host.on("ip -j -4 route *", "[]")
    found = await status.condition(cluster_of(mesh, hosts))
    assert found
    assert found.state is State.BROKEN


async def test_no_status_where_hosts_are_no_routers() -> None:
    triangle = golden.topology("triangle")
    assert await status.condition(cluster_of(triangle, {})) is None


async def test_removal_gives_the_address_up(mesh: Topology) -> None:
    host = Router()
    host.up()
    cluster = cluster_of(mesh, [host])
    assert await removal.holdings(mesh.nodes[0], host, cluster) == []
    host.on("sh -c for p*", f"{SCRIPT}\n{UNIT_FILE}\n")
    assert await removal.holdings(mesh.nodes[0], host, cluster) == ["the host's configuration as an uplink router"]
    for command in (f"systemctl stop -- {UNIT}", f"systemctl disable -- {UNIT}", "rm -rf *"):
        host.on(command)
    await removal.remove(mesh.nodes[0], host, cluster)
    assert host.ran[0] == f"systemctl stop -- {UNIT}"
