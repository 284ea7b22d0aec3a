"""Instances that share RBD volumes are healed together, because Incus starts none while another is elsewhere."""

import pytest

from meshctl.agent.instances import moving, placement
from meshctl.agent.instances.marks import POWER
from meshctl.roles.instances import single_copies
from tests.fakes.healing_world import World
from tests.roles import golden

GROUP = {"first": ("a",), "second": ("a", "b"), "idle": ("b",)}


class SharingWorld(World):
    def _switch(self, name, verb):
        if name in GROUP and not any(GROUP.keys() <= set(self.on(member)) for member in ("node1", "node2")):
            raise AssertionError(f"{name} was started while its volume is attached on another member")
        super()._switch(name, verb)


@pytest.fixture
def world():
    made = SharingWorld()
    for name, volumes in GROUP.items():
        devices = {volume: {"type": "disk", "pool": "remote", "source": volume} for volume in volumes}
        config = {POWER: "STOPPED" if name == "idle" else "RUNNING", "limits.memory": "2GiB"}
        made.add(name, "node3", running=False, config=config, devices=devices)
    made.others = [made.agent(1), made.agent(2)]
    made.passes(6, *made.others)
    return made


def test_they_go_to_a_host_with_memory_for_all(world):
    world.memory(node1=3, node2=5)
    world.node3(up=False)
    world.passes(60, *world.others)
    assert GROUP.keys() <= set(world.on("node2"))
    assert world.running == {"first", "second", "web", "db"}


def test_the_others_follow_one_that_an_interrupted_takeover_has_moved(world):
    world.memory(node1=64, node2=8)
    world.sql("UPDATE instances SET node_id = 2 WHERE name = 'idle'")
    world.node3(up=False)
    world.passes(60, *world.others)
    assert GROUP.keys() <= set(world.on("node2"))


def test_the_forecast_needs_one_host_for_all(world):
    world.memory(node1=3, node2=3)
    assert "first" in placement.shortfall(moving.read_inventory(world), ["node3"]).instances


def test_the_margin_names_what_exists_on_one_host_only(world):
    world.configure("idle", {"cluster.evacuate": "stop"})
    world.sql(
        "INSERT INTO images VALUES (1, 'aaaa'), (2, 'bbbb')", "INSERT INTO images_nodes VALUES (1, 1), (2, 1), (2, 2)"
    )
    reason = "it shares an RBD volume with idle, which cannot move"
    assert single_copies.by_host(golden.topology("triangle"), moving.read_inventory(world)) == {
        "node1": ("the only copy of the image aaaa",),
        "node3": (f"first, second, which would stay down without this host ({reason})",),
    }
