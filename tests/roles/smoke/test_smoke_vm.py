"""The virtual machine of the smoke test."""

import asyncio
import re

import pytest

from meshctl.errors import CommandError, HostError
from meshctl.roles.smoke import plan
from tests.roles import golden
from tests.roles.incus.running_cluster import NODES
from tests.roles.smoke.runs import OK, apply, verify


@pytest.fixture
def able(incus, hosts):
    """Hosts that run virtual machines and can map RBD images."""
    incus.drivers = dict.fromkeys(NODES, "lxc | qemu")
    for host in hosts.values():
        host.on("sh -c test -d /sys/module/rbd*").on("incus console *", "BdsDxe: No bootable option").on("incus move *")
        host.on("incus list *", "RUNNING\n").on("pgrep *")
    return hosts


def moves(hosts):
    return [
        (name, line.split()[-1]) for name, host in hosts.items() for line in host.ran if line.startswith("incus move")
    ]


async def test_a_virtual_machine_moves_live_once_and_again_only_after_changes_to_incus(triangle, able):
    await apply(triangle, able)
    await apply(triangle, able, changed=("frr@node1",))
    assert moves(able) == [("node3", "node2")]
    await apply(triangle, able, changed=("incus_packages@node1",))
    assert len(moves(able)) == 2


async def test_every_instance_is_exempt_from_healing_and_the_machine_is_deleted_where_it_runs(triangle, able):
    await apply(triangle, able)
    created = [line for host in able.values() for line in host.ran if line.startswith(("incus create", "incus launch"))]
    assert len(created) == 4
    assert all(" -c cluster.evacuate=stop" in line for line in created)
    command = f"incus delete -q --force --project {plan.PROJECT} smoke-vm"
    assert [name for name, host in able.items() if command in host.ran] == ["node2"]


async def test_a_cluster_that_passed_without_virtual_machines_is_tested_with_one(triangle, incus, able):
    incus.config[plan.RECORD] = plan.digest(triangle)
    able["node2"].on("sh -c *cpuinfo*", "vendor=AuthenticAMD\n")
    await apply(triangle, able)
    assert moves(able) == [("node3", "node1")]


async def test_a_virtual_machine_that_did_not_arrive_live_fails_the_test(triangle, able):
    able["node2"].on("pgrep *", status=1)
    with pytest.raises(HostError, match="was not migrated live"):
        await apply(triangle, able)
    assert await verify(triangle, able) != []


async def test_a_virtual_machine_that_crashes_is_not_waited_for(triangle, able):
    able["node3"].on("incus list *", "STOPPED\n")
    with pytest.raises(HostError, match="stopped before its firmware had started"):
        await apply(triangle, able)


async def test_the_search_for_the_arrived_machine_does_not_find_its_own_command(triangle, able):
    await apply(triangle, able)
    (search,) = (line for line in able["node2"].queried if line.startswith("pgrep -f "))
    pattern = re.compile(search.removeprefix("pgrep -f "))
    started = (
        f"/usr/bin/qemu-system-x86_64 -S -name smoke-vm -pidfile /run/incus/{plan.PROJECT}_smoke-vm/qemu.pid -D log"
    )
    commands = (f"{started} -incoming defer", started, f"timeout 20 {search}")
    assert [bool(pattern.search(command)) for command in commands] == [True, False, False]


@pytest.mark.parametrize(("slow", "overlaps"), [(1, True), (30, False)])
async def test_on_slow_hosts_the_virtual_machine_waits_for_the_containers(able, slow, overlaps):
    order = []
    for host in able.values():
        host.on("incus exec *", OK, then=lambda: order.append("ping"))
        host.on("incus create * smoke-vm *", then=lambda: order.append("vm"))
    await apply(golden.slowed("triangle", slow), able)
    assert (order.index("vm") < len(NODES)) == overlaps


async def test_the_virtual_machine_moves_only_after_the_containers_have_passed(triangle, able):
    """A failed migration restarts Incus on its source, which would interrupt the launch of a container there."""
    order = []
    for host in able.values():
        host.on("incus exec *", OK, then=lambda: order.append("ping"))
        host.on("incus move *", then=lambda: order.append("move"))
    await apply(triangle, able)
    assert order == ["ping"] * len(NODES) + ["move"]


@pytest.mark.parametrize(("slow", "moved"), [(9, True), (10, False)])
async def test_very_slow_hosts_start_the_virtual_machine_and_say_that_it_was_not_moved(triangle, able, slow, moved):
    notes = []
    await apply(golden.slowed("triangle", slow), able, notes=notes)
    assert any(line.startswith("incus console") for line in able["node3"].queried)
    assert bool(moves(able)) == moved
    assert any("live migration was not tested" in note for note in notes) != moved
    await apply(triangle, able)
    assert len(moves(able)) == 1


async def test_the_project_is_deleted_again_while_rbd_is_too_slow(triangle, able):
    said = "Error: Failed to run: rbd --id admin --pool incus info image_1: signal: killed"
    able["node1"].on("incus project delete *", status=1, stderr=said)
    with pytest.raises(CommandError, match="signal: killed"):
        await apply(triangle, able)
    assert sum(line.startswith("incus project delete") for line in able["node1"].ran) == 4


async def test_a_virtual_machine_is_created_again_while_rbd_is_too_slow(triangle, able):
    said = "Error: Failed to run: rbd --id admin --pool incus info virtual-machine_smoke-vm: signal: killed"
    able["node3"].on("incus start * smoke-vm", status=1, stderr=said)
    with pytest.raises(HostError, match="`incus start` of a virtual machine failed"):
        await apply(triangle, able)
    verbs = [line.split()[1] for line in able["node3"].ran if " smoke-vm" in line]
    assert verbs == ["create", "start", "delete"] * 3 + ["create", "start"]


async def test_a_firmware_that_tries_the_network_first_is_not_waited_out(triangle, able):
    able["node3"].on("incus console *", "\x1b[2J\x1b[01;01H\r\n>>Start PXE over IPv4.")
    await asyncio.wait_for(apply(triangle, able), 10)
    assert moves(able) == [("node3", "node2")]
