"""The agent and the scriptlet that Incus runs (`roles/instances/placement.star`) choose the same hosts.

The scriptlet uses only the part of Starlark that is also Python, so Python runs it here. Incus runs it in the lab.
"""

import json
from types import SimpleNamespace

import pytest

from meshctl.agent import rescue
from meshctl.agent.instances import capacity, moving
from meshctl.roles.instances.role import _PROGRAM
from tests.fakes.incus_daemons import IncusDaemons

# Each case moves `guest` off node3. The columns are the free GiB of node1 and node2, the guest's settings, the other
# instances as (member, settings), further facts, and the host that must be chosen.
BIG, VM = {"limits.memory": "6GiB"}, {"vm": True}
CASES = {
    "the most memory": (8, 4, {}, [], {}, "node1"),
    "the other way round": (4, 8, {}, [], {}, "node2"),
    "a running instance counts": (8, 4, {}, [("node1", BIG)], {}, "node2"),
    "a stopped instance does not": (8, 4, {}, [("node1", BIG | {"running": False})], {}, "node1"),
    "a container counts with what it uses": (8, 4, {}, [("node1", BIG)], {"used": {"other0": 1 << 30}}, "node1"),
    "a machine counts with its limit": (8, 4, {}, [("node1", BIG | VM)], {"used": {"other0": 1 << 30}}, "node2"),
    "a machine has 1 GiB by default": (5, 4, {}, [("node1", VM), ("node1", VM)], {}, "node2"),
    "a percentage is of the host": (8, 4, {}, [("node1", {"limits.memory": "50%"})], {}, "node2"),
    "decimal units": (8, 4, {}, [("node1", {"limits.memory": "4200MB"})], {}, "node1"),
    "instances are kept apart": (8, 4, {}, [("node1", {})], {"apart": True}, "node2"),
    "memory comes before keeping apart": (8, 4, BIG, [("node1", {})], {"apart": True}, "node1"),
    "a machine needs a host that runs machines": (8, 4, VM, [], {"runs_vms": False}, "node2"),
    "a container does not": (8, 4, {}, [], {"runs_vms": False}, "node1"),
    "where nothing fits, the most memory": (2, 4, BIG, [], {}, "node2"),
}


def cluster_for(first, second, guest, others, facts):
    world = IncusDaemons()
    world.sql("DELETE FROM instances", "DELETE FROM instances_config", "DELETE FROM instances_profiles")
    world.memory(node2=second, node3=64)
    world.memory(node1=first, **{key: value for key, value in facts.items() if key != "apart"})
    for name, (member, settings) in {
        "guest": ("node3", guest),
        **{f"other{n}": o for n, o in enumerate(others)},
    }.items():
        config = {key: value for key, value in settings.items() if "." in key}
        world.add(name, member, config=config, **{key: value for key, value in settings.items() if "." not in key})
    if "apart" in facts:
        world.keep_apart("guest", "other0")
    return moving.read_inventory(world)


def choice_of_scriptlet(found):
    instances = {
        one.name: SimpleNamespace(
            name=one.name,
            project=one.project,
            location=one.member,
            type="virtual-machine" if one.is_vm else "container",
            config=one.config,
            expanded_config=one.config,
        )
        for one in found.instances
    }
    members = [
        SimpleNamespace(server_name=name, config={capacity.KEY: str(one.capacity)})
        for name, one in found.members.items()
    ]
    chosen = []
    names = {"get_instances": instances.values, "set_target": chosen.append, "log_warn": print}
    exec(f"APART = {json.dumps(found.apart)}\n{_PROGRAM}", names)  # noqa: S102  (the project's own scriptlet)
    names["instance_placement"](instances["guest"], members)
    return chosen[0]


@pytest.mark.parametrize("case", CASES)
def test_both_choose_the_same_host(case):
    *facts, expected = CASES[case]
    found = cluster_for(*facts)
    (guest,) = found.on("node3")
    assert (rescue.best_hosts(guest, found)[0], choice_of_scriptlet(found)) == (expected, expected)
