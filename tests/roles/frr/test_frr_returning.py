"""A mesh that comes back by itself, and what a run does where it can't."""

import json
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Literal

import pytest

from meshctl.roles.frr import observing, parse, route_retry, vty
from meshctl.roles.frr.checks import routing_problems
from meshctl.roles.frr.role import Frr
from meshctl.services.network import vtysh
from meshctl.topology import Topology
from tests.fakes.frr_host import FrrHost, apply
from tests.roles.frr.routed_topologies import configuration, routed_by

SOURCE = "ip protocol ospf route-map meshctl-source"
OFFERED = f"vtysh -c configure terminal -c no {SOURCE} -c {SOURCE}"
REFUSED = json.dumps({
    "10.50.1.2/32": [{"prefix": "10.50.1.2/32", "selected": True, "failed": True, "nexthops": []}],
    "192.168.11.0/30": [{"prefix": "192.168.11.0/30"}],
})  # fmt: skip


async def test_refused_routes_are_offered_again(mesh: Topology, configured: FrrHost) -> None:
    configured.start(found=REFUSED)
    configured.on(OFFERED)
    await apply(mesh, configured)
    assert configured.ran == [OFFERED]


async def test_a_source_that_the_kernel_dropped_needs_no_restart(mesh: Topology, configured: FrrHost) -> None:
    """The kernel takes the source off routes of IPv6 while its address is away; zebra still has it."""
    configured.on("ip -j * route show", json.dumps([{"dst": "10.50.1.2", "protocol": "ospf", "dev": "eth1"}]))
    configured.on(OFFERED)
    hop = {"interfaceName": "eth1", "rmapSource": "10.50.1.1"}
    told = {"10.50.1.2/32": [{"selected": True, "installed": True, "nexthops": [hop]}]}
    configured.start(found=json.dumps(told))
    await apply(mesh, configured)
    assert configured.ran == [OFFERED]


async def test_the_service_is_started_where_frr_runs_already(mesh: Topology, configured: FrrHost) -> None:
    del configured.files[route_retry.FILE], configured.files[vty.DROP_IN]
    configured.unit("active", "enabled", attended=False)
    await apply(mesh, configured)
    assert configured.ran == ["systemctl daemon-reload", f"systemctl start {route_retry.UNIT}"]


def test_the_gate_says_that_the_kernel_refused_a_route(mesh: Topology) -> None:
    look = observing.routing_state(mesh, [json.loads(REFUSED)], ())
    [problem, *_] = [one for one in routing_problems(mesh, mesh.nodes[0], look) if one.what == "kernel route to node2"]
    assert problem.seen == "refused by the kernel when FRR installed it"


def test_a_dead_zebra_is_a_fault_although_all_routes_are_there(mesh: Topology) -> None:
    daemons = parse.daemons('{"neighbors": {}}\n mgmtd ospfd watchfrr staticd bfdd\n')
    assert daemons == {"mgmtd", "ospfd", "watchfrr", "staticd", "bfdd"}
    look = replace(observing.routing_state(mesh, (), ()), daemons=daemons)
    assert "zebra is not running" in next(routing_problems(mesh, mesh.nodes[0], look)).what
    whole = replace(look, daemons=daemons | {"zebra"})
    assert not [one for one in routing_problems(mesh, mesh.nodes[0], whole) if "zebra" in one.what]


@pytest.mark.parametrize(("protocol", "ran"), [("ospf", []), ("openfabric", ["systemctl restart frr.service"])])
async def test_a_host_that_had_another_name_when_frr_started(
    mesh: Topology, protocol: Literal["ospf", "openfabric"], ran: list[str]
) -> None:
    """Only OpenFabric tells its neighbours the name."""
    mesh = routed_by(protocol, mesh)
    host = FrrHost()
    await apply(mesh, host)
    host.forget()
    conf = host.files[vty.CONF].content.decode()
    daemons = " ".join(parse.enabled_daemons(host.files[vty.DAEMONS].content.decode()))
    host.runs(f"mgmtd watchfrr {daemons}", conf.replace("hostname node1\n", "hostname x\nhostname node1\n"))
    await apply(mesh, host)
    assert host.ran == ran


def test_the_service_offers_routes_when_an_address_is_back(mesh: Topology, tmp_path: Path) -> None:
    """The script itself, with commands of our own in the place of the host's."""
    (tmp_path / "conf").write_text(configuration(mesh))
    script = Frr(mesh).render(mesh.nodes[0])[route_retry.SCRIPT].content.decode()
    commands = {
        "systemctl": "exit 0",
        "pgrep": "exit 1",
        "sleep": "exit 0",
        "ip": "[ \"$2\" = monitor ] && echo 'Deleted 1: lo inet 10.50.1.1/32' && echo '1: lo inet 10.50.1.1/32'",
        # The kernel refuses once more after the first offer.
        "vtysh": f'echo "$*" >>{tmp_path}/asked; case "$*" in *route*json*) n=$(grep -c json {tmp_path}/asked); '
        "[ $n -ne 2 ] || echo '\"failed\":true' ;; esac",
    }
    for name, content in commands.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{content}\n")
        (tmp_path / name).chmod(0o755)
    script = script.replace("/etc/frr/frr.conf", f"{tmp_path}/conf")
    subprocess.run(["bash", "-c", script], env={"PATH": f"{tmp_path}:/usr/bin:/bin"}, check=True, timeout=20)
    asked = (tmp_path / "asked").read_text().splitlines()
    assert [line for line in asked if "json" not in line] == [OFFERED.removeprefix("vtysh ")] * 2


def test_answers_of_zebra_are_no_neighbours(mesh: Topology) -> None:
    answers = vtysh.answers(f'{{"neighbors": {{}}}}\n[]\n{REFUSED}\n')
    assert observing.routing_state(mesh, answers, ()).adjacencies == {"OSPF": ()}
