"""The gate waits only for instances that something is going to start."""

from dataclasses import replace

import pytest

from meshctl.agent.instances import marks
from meshctl.roles.incus_instances.checks import closed_port_advice
from meshctl.roles.incus_instances.role import IncusInstancesRole
from tests.roles.incus_instances.instance_server import Incus, instance


def stopped(config=(), **fields):
    return instance(config, status="Stopped", **fields)


async def finals(cluster):
    return [one.final for one in await IncusInstancesRole(cluster.topology).verify(cluster)]


@pytest.mark.parametrize(
    ("found", "final"),
    [
        (stopped({marks.POWER: "STOPPED"}), True),
        (stopped({marks.POWER: "RUNNING", "boot.autostart": "false"}), True),
        (instance(status="Frozen"), True),
        (instance(name="other"), True),
        (stopped({marks.POWER: "RUNNING"}), False),
        (stopped({"boot.autostart": "true"}), False),
        (stopped({marks.START: marks.PENDING}), False),
        (instance(status="Error"), False),
    ],
)
async def test_the_gate_does_not_wait_for_an_instance_that_nothing_starts(found, final):
    assert await finals(Incus(found).cluster("web: {}")) == [final]


async def test_the_gate_still_waits_for_the_other_instances():
    host = Incus(stopped(), stopped({marks.POWER: "RUNNING"}, name="db"))
    assert await finals(host.cluster("web: {}, db: {}")) == [False, False]


async def test_a_guest_may_reboot_itself_after_the_run_has_started_it():
    cluster = replace(Incus(stopped()).cluster("web: {}"), changed=lambda: frozenset({"incus_instances@node1"}))
    assert await finals(cluster) == [False]


@pytest.mark.parametrize(
    ("kind", "config", "is_named"),
    [
        ("virtual-machine", {}, True),
        ("virtual-machine", {"security.secureboot": "false"}, False),
        ("container", {}, False),
    ],
)
def test_secure_boot_is_named_if_it_can_be_why_a_port_is_closed(kind, config, is_named):
    advice = closed_port_advice({"type": kind, "expanded_config": config})
    assert ("security.secureboot=false" in advice) == is_named
