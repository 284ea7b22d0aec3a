"""The frr role against fake hosts: what it renders, changes, refuses and reports."""

import json
import subprocess
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from meshctl.errors import CommandError, RefusedError
from meshctl.roles.frr import observing, parse, route_retry, vty
from meshctl.roles.frr.role import Frr
from meshctl.roles.frr.vty import CONF
from meshctl.services.network import vtysh
from meshctl.topology import Topology
from tests.fakes.frr_host import FrrHost, apply
from tests.roles import golden
from tests.roles.frr.routed_topologies import configuration, with_bfd
from tests.roles.frr.routing_hosts import BFD, OSPF, Hosts, converged_hosts, verify

DATA = Path(__file__).parent / "data"


def test_bfd_settings_and_profiles(mesh: Topology) -> None:
    stated = configuration(with_bfd(mesh, interval=50, multiplier=5))
    assert "  detect-multiplier 5\n  transmit-interval 50\n  receive-interval 50\n" in stated
    fast = configuration(with_bfd(mesh, profile="fast"))
    assert " profile meshctl\n  transmit-interval 50\n  receive-interval 50\n exit" in fast
    assert "bfd" not in configuration(with_bfd(mesh, profile="none"))


def test_an_empty_bfd_block_is_no_difference(mesh: Topology) -> None:
    conf = configuration(with_bfd(mesh, profile="none"))
    assert parse.differences(conf, conf.replace("end\n", "bfd\nexit\n!\nend\n")) == ""
    assert parse.differences(conf, conf.replace("end\n", "bfd\n profile meshctl\n exit\nexit\n!\nend\n")) != ""


def test_only_addresses_inside_the_prefixes_are_redistributed(mesh: Topology) -> None:
    prefixes = [IPv4Network("10.100.0.0/24"), IPv4Network("10.200.0.7/32")]
    wide = replace(mesh, ospf=mesh.ospf.model_copy(update={"redistribute": prefixes}))
    conf = configuration(wide)
    assert "ip prefix-list meshctl-redistribute seq 5 permit 10.100.0.0/24 ge 32 le 32\n" in conf
    assert "ip prefix-list meshctl-redistribute seq 10 permit 10.200.0.7/32\n" in conf
    assert " redistribute kernel route-map meshctl-redistribute\n" in conf


def test_what_a_lab_host_runs_is_what_was_rendered(mesh: Topology) -> None:
    assert parse.differences(configuration(mesh), (DATA / "running.conf").read_text()) == ""


@pytest.mark.parametrize("name", ["triangle", "ipv6-only"])
async def test_the_first_run_restarts_once_and_the_second_only_asks_the_question_of_the_gate(name: str) -> None:
    mesh, host = golden.topology(name), FrrHost()
    await apply(mesh, host)
    assert host.ran == ["systemctl daemon-reload", "systemctl restart frr.service"]
    assert host.written == ["/etc/frr/daemons", CONF, vty.DROP_IN, route_retry.FILE, route_retry.SCRIPT, vty.VTYSH]
    host.forget()
    host.queried.clear()
    await apply(mesh, host)
    assert (host.ran, host.written) == ([], [])
    assert [line for line in host.queried if "vtysh" in line] == [" ".join(observing.state_command(mesh))]


async def test_killed_after_writing_the_files(mesh: Topology) -> None:
    host = FrrHost()
    host.files.update(Frr(mesh).render(mesh.nodes[0]))
    host.unit("active", "enabled\nNeedDaemonReload=yes", attended=False)
    await apply(mesh, host)
    assert host.ran == ["systemctl daemon-reload", "systemctl restart frr.service"]


async def test_killed_after_writing_a_drop_in_that_needs_no_restart(mesh: Topology, configured: FrrHost) -> None:
    configured.unit("active", "enabled\nNeedDaemonReload=yes")
    await apply(mesh, configured)
    assert configured.ran == ["systemctl daemon-reload"]


async def test_edited_file_is_repaired_without_a_command(mesh: Topology, configured: FrrHost) -> None:
    edited = configured.files[CONF].content.decode().replace("dead-interval 4", "dead-interval 9")
    configured.files[CONF] = replace(configured.files[CONF], content=edited.encode())
    await apply(mesh, configured)
    assert (configured.ran, configured.written) == ([], [CONF])


async def test_routes_without_their_source_are_made_anew(mesh: Topology, configured: FrrHost) -> None:
    route = {"dst": "10.50.1.2", "gateway": "192.168.11.2", "dev": "eth1", "protocol": "ospf", "metric": 20}
    harmless = [{**route, "prefsrc": "10.50.1.1"}, {**route, "protocol": "kernel"}]
    configured.on("ip -j * route show", json.dumps(harmless))
    await apply(mesh, configured)
    assert not configured.ran
    configured.on("ip -j * route show", json.dumps([route]))
    await apply(mesh, configured)
    assert configured.ran == ["systemctl restart frr.service"]


@pytest.mark.parametrize(
    ("started", "scripts", "status", "told"),
    [(0, 1, 0, "-c show daemons -c show version\n"), (3, 1, 3, ""), (0, 0, vtysh.STARTING, "")],
)
def test_a_starting_frr_is_asked_nothing(tmp_path: Path, started: int, scripts: int, status: int, told: str) -> None:
    for name, script in {"systemctl": f"exit {started}", "pgrep": f"exit {scripts}", "vtysh": 'echo "$@"'}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    argv = vtysh.show_command("show daemons", "show version")
    done = subprocess.run(argv, env={"PATH": f"{tmp_path}:/usr/bin:/bin"}, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (status, told)


async def test_a_start_that_goes_on_is_waited_for(mesh: Topology, configured: FrrHost) -> None:
    """systemd calls FRR active after a minute, whether its scripts are done or not."""
    running = configured.files[CONF].content.decode()
    configured.on(
        "*vtysh -c show daemons -c show running-config*",
        status=vtysh.STARTING,
        then=lambda: configured.runs("mgmtd zebra watchfrr staticd ospfd bfdd", running),
    )
    await apply(mesh, configured)
    assert not configured.ran


async def test_a_slow_host_gets_time_to_start() -> None:
    slow = golden.slowed("triangle", 10)
    patient = Frr(slow).render(slow.nodes[0])
    assert ' -i 50 -T 900"\n' in patient[vty.DAEMONS].content.decode()
    assert "\nTimeoutStartSec=600\n" in patient[vty.DROP_IN].content.decode()
    host = FrrHost()
    await apply(slow, host)
    assert host.ran.index("systemctl daemon-reload") < host.ran.index(f"systemctl restart {vty.UNIT}")


@pytest.mark.parametrize(("running", "first"), [("false", "script restart all\n"), ("true", "")])
def test_on_a_slow_host_all_daemons_start_before_the_one_that_watches_them(
    mesh: Topology, tmp_path: Path, running: str, first: str
) -> None:
    """What FRR's frrcommon.sh does with the variable, with a watchfrr.sh of our own."""
    slow = golden.slowed("triangle", 10)
    script = tmp_path / "watchfrr.sh"
    script.write_text(f"#!/bin/sh\n[ $1 = daemon_status ] && exec {running}\necho script $*\n")
    script.chmod(0o755)
    daemons = Frr(slow).render(slow.nodes[0])[vty.DAEMONS].content.decode()
    (tmp_path / "daemons").write_text(daemons.replace("/usr/lib/frr/watchfrr.sh", str(script)))
    start = f". {tmp_path}/daemons; eval \"$watchfrr_wrap echo watchfrr -d $watchfrr_options 'a b'\""
    done = subprocess.run(["bash", "-c", start], capture_output=True, text=True, check=True)
    options = "--min-restart-interval 10 --max-restart-interval 100 -i 50 -T 900"
    assert done.stdout == f"{first}watchfrr -d {options} a b\n"


async def test_edited_running_configuration_is_reloaded_never_restarted(mesh: Topology, configured: FrrHost) -> None:
    configured.runs("zebra ospfd bfdd", "interface eth1\n ip ospf cost 7\n" + configured.files[CONF].content.decode())
    await apply(mesh, configured)
    assert configured.ran == ["systemctl reload frr.service"]


async def test_a_frr_that_starts_without_its_configuration_is_restarted(mesh: Topology) -> None:
    host = FrrHost()
    host.slow = 0.01
    empty = "frr version 10.3\nroute-map meshctl-source permit 10\nexit\n!\nend\n"

    def half() -> None:
        host.runs("mgmtd zebra watchfrr staticd ospfd bfdd", empty)
        host.on("systemctl restart frr.service", then=host.start)

    host.on("systemctl restart frr.service", then=half)
    await apply(mesh, host)
    assert host.ran == ["systemctl daemon-reload", *["systemctl restart frr.service"] * 2]
    host.forget()
    host.runs("mgmtd zebra watchfrr staticd ospfd bfdd", empty)
    await apply(mesh, host)
    assert host.ran == ["systemctl restart frr.service"]


async def test_stopped_unit_is_started(mesh: Topology, configured: FrrHost) -> None:
    configured.unit("inactive", "disabled", attended=False)
    configured.on("*is-active*vtysh *", status=1, stderr="failed to connect to any daemons.")
    configured.on("systemctl enable frr.service")

    def start() -> None:
        del configured.answers["*is-active*vtysh *"]
        configured.start()

    configured.on("systemctl restart frr.service", then=start)
    await apply(mesh, configured)
    assert configured.ran == [
        "systemctl enable frr.service",
        "systemctl restart frr.service",
    ]


async def test_someone_elses_configuration_is_refused(mesh: Topology) -> None:
    host = FrrHost(saved="router bgp 65000\n")
    with pytest.raises(RefusedError, match="router bgp 65000"):
        await apply(mesh, host)
    assert (host.ran, host.written) == ([], [])


async def test_a_configuration_that_frr_rejects_never_lands(mesh: Topology) -> None:
    host = FrrHost()
    host.on("sh -c cat | vtysh *", "line 3: % Unknown command: ip ospf bfd", status=2)
    with pytest.raises(CommandError, match="Unknown command"):
        await apply(mesh, host)
    assert (host.ran, host.written) == ([], [])


# --- the gate


async def problems(mesh: Topology, hosts: Hosts) -> list[tuple[str, str, str]]:
    return [(p.host, p.what, p.seen) for p in await verify(mesh, hosts)]


@pytest.mark.parametrize("name", ["triangle", "five", "ring", "dual", "switched"])
async def test_healthy_cluster_has_no_problem(name: str) -> None:
    mesh = golden.topology(name)
    assert await problems(mesh, converged_hosts(mesh)) == []


async def test_missing_neighbours(mesh: Topology, converged: Hosts) -> None:
    converged["node2"].frr[OSPF]["neighbors"].clear()
    assert set(await problems(mesh, converged)) == {
        ("node2", "OSPF adjacency with node1 on eth2", "no neighbour"),
        ("node2", "OSPF adjacency with node3 on eth1", "no neighbour"),
    }


async def test_neighbour_stuck_by_unequal_mtus(mesh: Topology, converged: Hosts) -> None:
    converged["node1"].frr[OSPF]["neighbors"]["10.50.1.2"][0]["nbrState"] = "ExStart/-"
    found = await verify(mesh, converged)
    assert [(p.host, p.seen) for p in found] == [("node1", "ExStart")]
    assert "MTU" in found[0].advice


async def test_wrong_router_at_the_other_end(mesh: Topology, converged: Hosts) -> None:
    neighbours = converged["node1"].frr[OSPF]["neighbors"]
    neighbours["10.9.9.9"] = neighbours.pop("10.50.1.2")
    [(host, what, seen)] = await problems(mesh, converged)
    assert (host, what, seen) == ("node1", "OSPF adjacency with node2 on eth1", "router 10.9.9.9, Full")


async def test_unexpected_neighbour(mesh: Topology, converged: Hosts) -> None:
    stranger = {"nbrState": "Full/-", "ifaceAddress": "192.0.2.9", "ifaceName": "eth3:x"}
    converged["node3"].frr[OSPF]["neighbors"]["10.9.9.9"] = [stranger]
    assert [p[1] for p in await problems(mesh, converged)] == ["unexpected OSPF neighbour on eth3"]


async def test_one_of_two_parallel_cables_is_dead() -> None:
    mesh = golden.topology("dual")
    hosts = converged_hosts(mesh)
    node = mesh.nodes[0]
    port = node.ports[0]
    for entries in hosts[node.name].frr[OSPF]["neighbors"].values():
        entries[:] = [e for e in entries if e["ifaceAddress"] != port.peer_ip]
    assert [p[1] for p in await problems(mesh, hosts)] == [f"OSPF adjacency with {port.peer} on {port.nic}"]


async def test_ospfd_is_dead(mesh: Topology, converged: Hosts) -> None:
    converged["node1"].frr[OSPF] = "ospfd is not running"
    assert [p[1] for p in await problems(mesh, converged)] == ["ospfd does not answer"]


async def test_bfd_session_is_down(mesh: Topology, converged: Hosts) -> None:
    converged["node1"].frr[BFD][0]["status"] = "down"
    assert await problems(mesh, converged) == [("node1", "BFD session with node2 on eth1", "down")]


async def test_without_bfd_nobody_asks_for_sessions(mesh: Topology, converged: Hosts) -> None:
    for host in converged.values():
        host.frr[BFD].clear()
    assert await problems(with_bfd(mesh, profile="none"), converged) == []


async def test_bfd_session_is_missing(mesh: Topology, converged: Hosts) -> None:
    converged["node1"].frr[BFD].clear()
    assert ("node1", "BFD session with node2 on eth1", "no session") in await problems(mesh, converged)


async def test_route_is_in_frr_but_not_in_the_kernel(mesh: Topology, converged: Hosts) -> None:
    converged["node1"].routes[4].clear()
    assert ("node1", "kernel route to node2", "no OSPF route") in await problems(mesh, converged)


async def test_route_without_the_loopback_as_source(mesh: Topology, converged: Hosts) -> None:
    del converged["node1"].routes[4]["node2"]["prefsrc"]
    assert await problems(mesh, converged) == [("node1", "kernel route to node2", "a route with source address unset")]


async def test_silent_loopback(mesh: Topology, converged: Hosts) -> None:
    converged["node3"].on("sh -c *ping* 10.50.1.3 10.50.1.1 10.50.1.2", "10.50.1.2\n")
    assert await problems(mesh, converged) == [("node3", "node2's loopback does not answer", "no answer within 1 s")]
