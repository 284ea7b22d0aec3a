import asyncio
import json
import re
import subprocess
from dataclasses import replace
from functools import partial
from ipaddress import IPv6Interface
from pathlib import Path

import pytest

from meshctl.errors import HostError, ParseError, RefusedError, WaitError
from meshctl.host.base import text
from meshctl.host.fake import FakeHost
from meshctl.roles.smoke import parse, plan
from meshctl.topology import Topology, loads
from tests.fakes import incus as incusworld
from tests.fakes.incus import IncusHost, KilledError, World
from tests.roles import golden
from tests.roles.incus.running_cluster import NODES, resource
from tests.roles.smoke.runs import OK, SUM, apply, verify

DATA = Path(__file__).parent / "data"
SCRIPTS = Path(plan.__file__).parent


def ran(host: FakeHost) -> list[str]:
    return [" ".join(line.split()[:3]) for line in host.ran]


def ping_command(host: FakeHost) -> str:
    (line,) = [line for line in host.queried if line.startswith("incus exec")]
    return line


# Parsers


def test_addresses_of_lab_instances() -> None:
    found = parse.addresses(json.loads((DATA / "instances.json").read_text()))
    assert sorted(found) == ["smoke-node1", "smoke-node2"]
    assert all(re.fullmatch(r"10\.158\.0\.\d+", addresses[4]) for addresses in found.values())


def test_an_instance_without_address() -> None:
    found = parse.addresses([{"name": "a", "state": None}, {"name": "b", "state": {"network": None}}])
    assert found == {"a": {}, "b": {}}


def test_projects_of_a_lab_cluster() -> None:
    projects = parse.projects(json.loads((DATA / "projects.json").read_text()))
    assert projects["meshctl-smoke"]["user.meshctl"] == "smoke"


def test_pings_and_name_servers() -> None:
    assert parse.pings("mtu 1442\nok 10.158.0.2\nno 203.0.113.1\nend\n") == parse.Pings(1442, ("203.0.113.1",))
    found = parse.pings("mtu 1442\nnames 192.0.2.53 silence\nok 10.158.0.2\nnames fd00::53 \nend\n")
    assert found.names == {"192.0.2.53": "silence", "fd00::53": ""}


def test_errors_of_an_instances_log() -> None:
    first, *others = parse.log_errors((DATA / "show-log.txt").read_text())
    assert first == (
        'Operation not permitted - Failed to mount "proc" onto "/usr/lib/x86_64-linux-gnu/lxc/rootfs/proc"'
    )
    assert len(others) == 2
    assert parse.log_errors("Name: smoke-node1\n") == ()


@pytest.mark.parametrize("text", ["", "ok 10.158.0.2\nend\n", "mtu x\nend\n", "mtu 1442\n"])
def test_pings_without_mtu_or_end_are_an_error(text: str) -> None:
    with pytest.raises(ValueError, match=r"."):
        parse.pings(text)


def test_digest_follows_what_the_test_proves(triangle: Topology) -> None:
    narrow = replace(triangle, cables=(replace(triangle.cables[0], mtu=1400), *triangle.cables[1:]))
    moved = replace(triangle, uplink=None)
    faster = replace(triangle, bfd=triangle.bfd.model_copy(update={"interval": 100}))
    assert len({plan.digest(t) for t in (triangle, narrow, moved)}) == 3
    assert plan.digest(triangle) == plan.digest(faster)


@pytest.mark.parametrize(("name", "record"), [("triangle", "10e2b816c3b15a65"), ("uplink", "e98a9cb8a82af610")])
def test_a_cluster_that_has_passed_is_not_tested_again_by_a_later_meshctl(name, record) -> None:
    assert plan.digest(golden.topology(name)) == record


@pytest.mark.parametrize("script", ["image.sh", "pings.sh"])
def test_scripts_are_posix_shell(script: str) -> None:
    subprocess.run(["sh", "-n", SCRIPTS / script], check=True)


# Runs


async def test_the_instances_run_once_and_leave_nothing(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    notes: list[str] = []
    await apply(triangle, hosts, ("ovn@node1",), notes)
    for node in NODES[1:]:
        assert hosts[node].ran == [
            (
                f"incus launch -q busybox smoke-{node} --project meshctl-smoke --target {node} -s local -n overlay "
                "-c cluster.evacuate=stop"
            ),
            f"incus delete -q --force --project meshctl-smoke smoke-{node}",
        ]
    assert "meshctl-smoke" not in incus.projects
    assert "rbd --id incus --no-progress rm incus/meshctl-smoke" in hosts["node1"].ran
    assert await verify(triangle, hosts) == []
    assert "cannot map RBD" in notes[0]
    before = incusworld.changes(hosts)
    await apply(triangle, hosts)
    assert incusworld.changes(hosts) == before


async def test_another_configuration_or_a_change_elsewhere_repeats_the_test(triangle, hosts) -> None:
    await apply(triangle, hosts)
    other = replace(triangle, uplink=None)
    assert await verify(other, hosts) == ["the smoke test has not passed for this configuration"]
    for host in hosts.values():
        host.ran.clear()
    await apply(triangle, hosts, ("frr@node2",))
    assert ran(hosts["node2"]) == ["incus launch -q", "incus delete -q"]


@pytest.mark.parametrize(("mtu", "payload", "to_gateway"), [(1500, 1414, 1414), (9000, 8914, 1472)])
async def test_pings_fill_the_mtu_and_jumbo_frames_end_at_the_gateway(triangle, hosts, mtu, payload, to_gateway):
    topology = replace(triangle, cables=tuple(replace(cable, mtu=mtu) for cable in triangle.cables))
    for host in hosts.values():
        host.on("incus exec *", OK.replace("mtu 1442", f"mtu {mtu - 58}"))
    await apply(topology, hosts)
    targets = f"10.158.0.2/{payload} 10.158.0.3/{payload} 10.158.0.4/{payload} 203.0.113.1/{to_gateway}"
    assert ping_command(hosts["node2"]).endswith(f" 8 {targets}")


SIX = {"gateway": None, "range": None, "gateway6": IPv6Interface("2001:db8:7::1/64")}


async def test_with_ipv6_alone_instances_have_nothing_else(triangle: Topology, hosts, incus: World) -> None:
    six = replace(triangle, uplink=triangle.uplink.model_copy(update=SIX))
    assert plan.digest(six) != plan.digest(triangle)
    entries = [
        {"family": "inet6", "scope": scope, "address": f"{net}::2"}
        for net, scope in (("fe80", "link"), ("fd07", "global"))
    ]
    incus.instances = [
        {"name": f"smoke-{node}", "state": {"network": {"eth0": {"addresses": entries}}}} for node in NODES
    ]
    for host in hosts.values():
        host.on("incus exec *", "mtu 1442\nok fd07::2\nno 2001:db8:7::1\nend\n")
    with pytest.raises(WaitError, match=r"no reply from the gateway \(2001:db8:7::1\)"):
        await apply(six, hosts)
    assert ping_command(hosts["node2"]).endswith(" 8 fd07::2/1394 2001:db8:7::1/1394")


async def test_a_name_server_that_answers_no_instance_is_named(triangle: Topology, hosts, incus: World) -> None:
    notes: list[str] = []
    config = {"dns.nameservers": "192.0.2.53,192.0.2.54"}
    incus.networks["UPLINK"] = resource("UPLINK", [], type="physical", config=config)
    for host in hosts.values():
        host.on("incus exec *", OK.replace("end", "names 192.0.2.53 silence\nnames 192.0.2.54 \nend"))
    await apply(triangle, hosts, notes=notes)
    assert ping_command(hosts["node2"]).endswith("/1414 192.0.2.53/names 192.0.2.54/names")
    assert "192.0.2.53 (silence)" in notes[-1]
    assert "192.0.2.54" not in notes[-1]


async def test_the_gateway_is_asked_for_names_where_hosts_know_a_name_server(triangle: Topology, hosts) -> None:
    hosts["node1"].files["/etc/resolv.conf"] = text("nameserver 192.0.2.53\n")
    await apply(triangle, hosts)
    assert ping_command(hosts["node2"]).endswith("/1414 203.0.113.1/names")


def test_the_gateway_owes_no_answer_to_addresses_that_it_has_no_route_to() -> None:
    uplink = "nic: eth3\n  gateway6: 2001:db8:7::1/64\n  routes: [2001:db8:8::/56]"
    text = Path("topologies/triangle.yaml").read_text().replace("nic: eth3", uplink)
    assert plan.gateways(loads(text, Path("t.yaml"))) == ["203.0.113.1", "2001:db8:7::1"]
    own = "\nincus: {network_address6: '2001:db8:8::1/64', network_nat6: false}\n"
    assert plan.gateways(loads(text + own, Path("t.yaml"))) == ["203.0.113.1"]


async def test_slow_hosts_get_more_pings(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    for host in hosts.values():
        host.slow = 30
        host.on("incus exec *", OK.replace("ok 203.0.113.1", "no 203.0.113.1"))
    with pytest.raises(WaitError, match=r"waited 240 s .* no reply from the gateway"):
        await apply(triangle, hosts)
    assert " 240 10.158.0.2/1414 " in ping_command(hosts["node2"])


async def test_hosts_that_can_map_rbd_use_ceph(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    for host in hosts.values():
        host.on("sh -c test -d /sys/module/rbd*")
    notes: list[str] = []
    await apply(triangle, hosts, notes=notes)
    assert "-s remote" in hosts["node2"].ran[0]
    assert notes == []


async def test_on_ceph_the_first_instance_brings_the_image(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    """Others that do so at the same time fail: "UNIQUE constraint failed"."""
    for host in hosts.values():
        host.on("sh -c test -d /sys/module/rbd*")
    hosts["node1"].on("incus create *", status=1, stderr="no room").on("incus info *")
    with pytest.raises(HostError, match="no room"):
        await apply(triangle, hosts)
    assert hosts["node2"].ran == []


async def test_an_instance_that_was_made_but_does_not_start_is_made_again(
    triangle: Topology, hosts: dict[str, IncusHost]
) -> None:
    for host in hosts.values():
        host.on("sh -c test -d /sys/module/rbd*")
    hosts["node1"].on("incus start *", status=1, stderr="Error: Insufficient dynamic addresses allocated")
    await apply(triangle, hosts)
    made = [
        line for line in ran(hosts["node1"]) if line.startswith(("incus create", "incus st", "incus l", "incus de"))
    ]
    assert made == ["incus create -q", "incus start -q", "incus delete -q", "incus launch -q", "incus delete -q"]


async def test_a_named_image_is_launched_instead(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    named = replace(triangle, smoke=triangle.smoke.model_copy(update={"image": "images:alpine/3.20"}))
    await apply(named, hosts)
    assert hosts["node2"].ran[0].startswith("incus launch -q images:alpine/3.20 smoke-node2 ")
    assert not any("image import" in line for line in hosts["node1"].ran)


# Killed, and what stands in the way


@pytest.mark.parametrize(
    "command", ["incus project create", "sh -c # Builds", "incus launch", "incus delete", "incus query"]
)
async def test_killed_before_a_command(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, command: str
) -> None:
    incus.killed_before = command
    with pytest.raises(KilledError):
        await apply(triangle, hosts)
    await asyncio.sleep(0)
    incus.killed_before = ""
    await apply(triangle, hosts)
    assert await verify(triangle, hosts) == []
    assert "meshctl-smoke" not in incus.projects


@pytest.mark.parametrize("command", ["incus project create", "incus launch", "incus delete", "incus project delete"])
async def test_killed_while_repeating_a_test_that_had_passed(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, command: str
) -> None:
    await apply(triangle, hosts)
    incus.killed_before = command
    with pytest.raises(KilledError):
        await apply(triangle, hosts, ("frr@node2",))
    await asyncio.sleep(0)
    incus.killed_before = ""
    assert await verify(triangle, hosts) == ["the smoke test has not passed for this configuration"]
    await apply(triangle, hosts)  # which has nothing else to change
    assert await verify(triangle, hosts) == []
    assert "meshctl-smoke" not in incus.projects


async def test_leftovers_of_a_killed_run_are_removed_first(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.projects["meshctl-smoke"] = dict(plan.FEATURES)
    await apply(triangle, hosts)
    assert ran(hosts["node2"]) == ["incus delete -q", "incus launch -q", "incus delete -q"]


async def test_leftovers_are_not_deleted_while_they_move(triangle, hosts, incus, monkeypatch):
    monkeypatch.setattr("meshctl.roles.smoke.machine.START", 0.05)
    incus.projects["meshctl-smoke"] = dict(plan.FEATURES)
    incus.operations = {"running": [{"class": "task", "description": "Migrating instance"}]}
    with pytest.raises(WaitError, match="Migrating instance"):
        await apply(triangle, hosts)
    assert ran(hosts["node2"]) == []


async def test_a_users_project_of_that_name_is_refused(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.projects["meshctl-smoke"] = {}
    with pytest.raises(RefusedError, match="meshctl did not create"):
        await apply(triangle, hosts)
    assert incusworld.changes(hosts) == []


async def test_a_left_over_rbd_image_is_replaced(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    lead = hosts["node1"]
    lead.on("sh -c *rbd*import*", status=17)
    lead.on("rbd *rm incus/meshctl-smoke", then=partial(lead.on, "sh -c *rbd*import*", SUM))
    await apply(triangle, hosts)
    assert await verify(triangle, hosts) == []


# Faults


@pytest.mark.parametrize(
    "said",
    [
        "Insufficient dynamic addresses allocated",  # northd reconnects: the port has no address yet
        "Failed creating instance from image: Failed to run: rbd --id incus info image_40a9_ext4: signal: killed",
        "Failed creating instance from image: Failed to run: rbd --id incus info image_40a9: context deadline exceeded",
    ],
)
async def test_an_instance_that_does_not_start_for_a_moment(
    triangle: Topology, hosts: dict[str, IncusHost], said: str
) -> None:
    host = hosts["node2"]
    host.on("incus launch *", status=1, stderr=f"Error: {said}")
    host.on("incus delete *", then=partial(host.on, "incus launch *"))
    await apply(triangle, hosts)
    assert ran(host) == ["incus launch -q", "incus delete -q", "incus launch -q", "incus delete -q"]


async def test_too_few_addresses_for_good(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    hosts["node2"].on("incus launch *", status=1, stderr="Error: Insufficient dynamic addresses allocated")
    with pytest.raises(HostError, match="did not start in four attempts: Error: Insufficient"):
        await apply(triangle, hosts)


async def test_an_instance_that_does_not_start_is_explained_by_its_own_log(
    triangle: Topology, hosts: dict[str, IncusHost]
) -> None:
    hosts["node2"].on("incus launch *", status=1, stderr="Error: Failed to run: incusd forkstart: exit status 1")
    hosts["node2"].on("incus info *", (DATA / "show-log.txt").read_text())
    with pytest.raises(
        HostError, match=r'smoke-node2.*failed: Operation not permitted - Failed to mount "proc"'
    ) as caught:
        await apply(triangle, hosts)
    assert caught.value.host == "node2"
    assert "incus info --project meshctl-smoke smoke-node2 --show-log" in caught.value.advice


async def test_without_a_log_what_incus_said_counts(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    hosts["node2"].on("incus launch *", status=1, stderr="Error: Image not found")
    hosts["node2"].on("incus info *", status=1, stderr="Error: Instance not found")
    with pytest.raises(HostError, match="failed: Error: Image not found"):
        await apply(triangle, hosts)


async def test_a_pair_that_can_not_ping_is_named_with_the_command_that_shows_it(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    hosts["node3"].on("incus exec *", OK.replace("ok 10.158.0.2", "no 10.158.0.2"))
    with pytest.raises(WaitError) as caught:
        await apply(triangle, hosts)
    assert caught.value.seen == "smoke-node3 gets no reply from smoke-node1 (10.158.0.2)"
    assert "incus exec --project meshctl-smoke smoke-node3 -- ping -c 1 -s 1414 10.158.0.2" in caught.value.advice
    assert "meshctl-smoke" in incus.projects
    assert await verify(triangle, hosts) == ["the smoke test has not passed for this configuration"]


def ignore_pings(hosts: dict[str, IncusHost]) -> None:
    """Let the gateway answer ARP, and no ping."""
    for host in hosts.values():
        host.on("incus exec *", OK.replace("ok 203", "no 203"))
    hosts["node1"].on('ovn-sbctl * find MAC_Binding ip="203.0.113.1"', "02:00:00:00:00:01\n")


async def test_a_gateway_that_answers_only_arp_gets_a_note(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    ignore_pings(hosts)
    notes: list[str] = []
    await apply(triangle, hosts, notes=notes)
    assert notes[-1].startswith("the gateway 203.0.113.1 answers ARP but ignores pings")
    assert await verify(triangle, hosts) == []


@pytest.mark.parametrize(
    ("node", "command", "output"),
    [
        pytest.param("node1", "ovn-sbctl *", "", id="no ARP answer"),
        pytest.param("node1", "incus exec */56", OK, id="only small pings pass"),
        pytest.param("node2", "incus exec *", OK, id="one instance gets an answer"),
    ],
)
async def test_a_fault_is_not_taken_for_a_gateway_that_ignores_pings(triangle, hosts, node, command, output) -> None:
    ignore_pings(hosts)
    hosts[node].on(command, output)
    with pytest.raises(WaitError, match=r"smoke-node1 gets no reply from the gateway \(203\.0\.113\.1\)"):
        await apply(triangle, hosts)


async def test_a_smaller_mtu_would_prove_nothing(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    hosts["node1"].on("incus exec *", OK.replace("1442", "1400"))
    with pytest.raises(HostError, match="has MTU 1400, not 1442"):
        await apply(triangle, hosts)


@pytest.mark.parametrize(
    ("status", "stdout", "stderr"), [(0, "mtu 1442\n", ""), (1, "", "Error: Only running operations can be connected")]
)
async def test_an_instance_is_asked_again_when_incus_loses_its_answer_or_the_way_there(
    triangle: Topology, hosts: dict[str, IncusHost], status: int, stdout: str, stderr: str
) -> None:
    node2 = hosts["node2"]

    def answer_next_time() -> None:
        node2.on("incus exec *", OK)

    node2.on("incus exec *", stdout, status=status, stderr=stderr, then=answer_next_time)
    await apply(triangle, hosts)
    assert sum(line.startswith("incus exec") for line in node2.queried) == 2


async def test_output_without_results_is_an_error(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    hosts["node1"].on("incus exec *", "sh: not found\n")
    with pytest.raises(ParseError):
        await apply(triangle, hosts)


async def test_other_data_from_ceph(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    hosts["node3"].on("sh -c *rbd*export*", "badbad  -\n")
    with pytest.raises(HostError, match="Ceph returned different data than node1 wrote"):
        await apply(triangle, hosts)
