"""Who is taken over, in which order of steps, and when a host may write again."""

import json
from pathlib import Path

import pytest

from meshctl.agent import rescue
from meshctl.agent.fencing import KEYS
from meshctl.agent.healing.facts import HealingRecord
from meshctl.agent.healing.states import HealingState, Phase
from meshctl.agent.instances import mobility, moving, placement
from tests.fakes.healing_world import World

FENCE = "10.50.1.3:0/0"
TAKEN = ["blocklist add", "web to node1", "start web", "db to node2", "start db"]


@pytest.fixture
def world():
    made = World()
    made.others = [made.agent(1), made.agent(2)]
    made.passes(6, *made.others)
    made.node3(up=False)
    yield made
    made.database.close()


@pytest.fixture
def returned(world):
    world.passes(30, *world.others)
    world.done.clear()
    world.node3(up=True)
    return world


def test_the_fence_comes_first_and_instances_start_by_priority(world):
    world.passes(600, *world.others)
    assert world.done == TAKEN
    assert world.sql("SELECT DISTINCT value FROM instances_config WHERE key LIKE '%origin'") == [[("node3",)]]


@pytest.mark.parametrize("step", TAKEN)
def test_another_agent_continues_after_any_step_that_failed(world, step):
    world.failing = {step}
    world.passes(90, *world.others)
    assert world.done[:1] in ([], TAKEN[:1])
    world.failing = set()
    world.passes(300, world.agent(1))
    assert sorted(one for one in world.done if " to " not in one) == ["blocklist add", "start db", "start web"]
    assert len(json.loads(world.keys[f"{KEYS}node3"])["losses"]) == 1


@pytest.mark.parametrize("reason", ["osd_up", "locked", "its agent", "evacuated", "nothing ran"])
def test_a_host_is_left_alone(world, reason):
    world.osd_up, world.locked = reason == "osd_up", reason == "locked"
    changes = {"evacuated": "UPDATE nodes SET state = 2 WHERE id = 3", "nothing ran": "DELETE FROM instances_config"}
    world.sql(changes.get(reason, ""))
    world.passes(600, *[world.agent(3)] * (reason == "its agent"), *world.others)
    assert world.done == []


def test_a_silent_host_that_answers_pings_gets_three_times_as_long(world):
    world.neighbours = True
    world.sql("UPDATE nodes SET heartbeat = datetime('now', '-60 seconds') WHERE id = 3")
    world.passes(60, *world.others)
    assert world.done == []
    world.sql("UPDATE nodes SET heartbeat = datetime('now', '-95 seconds') WHERE id = 3")
    world.passes(60, *world.others)
    assert world.done == TAKEN


def test_every_host_avoids_ovn_on_one_that_is_down_until_an_operator_works(world):
    world.passes(60, agent := world.agent(2))
    refusing, ending = world.ran
    assert "ip daddr 10.50.1.3 tcp dport { 6641 } reject" in refusing
    assert ending == "ss -Ktn dst 10.50.1.3:6641"
    world.locked = True
    world.passes(60, agent)
    assert [one.endswith("delete table inet meshctl-healing") for one in world.ran[2:]] == [True]


def test_a_host_may_boot_more_slowly_than_the_others(world):
    world.passes(170, booted := world.agent(1))
    assert world.done == []
    world.passes(30, booted)
    assert world.done == TAKEN


@pytest.mark.parametrize(
    ("device", "mode", "moves"),
    [
        (("root", 2, "pool", "local"), "migrate", False),
        (("data", 2, "pool", "remote"), "auto", True),
        (("data", 2, "pool", "remote"), "stop", False),
        (("data", 2, "source", "/srv"), "auto", False),
        (("data", 2, "source", "/srv"), "live-migrate", True),
        (("eth0", 1, "parent", "br0"), "auto", False),
        (("gpu", 6, "pci", "1"), "auto", False),
    ],
)
def test_what_needs_its_host_stays(world, device, mode, moves):
    world.database.execute("INSERT INTO instances_devices VALUES (1, 1, ?, ?)", device[:2])
    world.database.execute("INSERT INTO instances_devices_config VALUES (1, ?, ?)", device[2:])
    world.database.execute("INSERT INTO profiles_config VALUES (1, 'cluster.evacuate', ?)", [mode])
    if device[0] == "root":
        world.sql("INSERT INTO instances_devices_config VALUES (1, 'path', '/')")
    found = moving.read_inventory(world)
    assert ("db" in [one.name for one in found.instances if mobility.heals(one, found)]) is moves


def test_an_instance_stays_in_its_group(world):
    world.sql("INSERT INTO instances_config VALUES (2, 'volatile.cluster.group', 'fast')")
    world.passes(30, *world.others)
    assert "web to node2" in world.done


def test_the_fence_stays_while_a_disk_is_open_and_instances_wait_for_the_osds(returned):
    returned.failing, returned.osd_up = {"release"}, False
    returned.passes(600, own := returned.agent(3), *returned.others)
    assert (own.report.state, returned.blocklist) == ("fenced", {FENCE})
    returned.failing = set()
    returned.passes(600, own, *returned.others)
    assert (own.report, returned.done) == (("returning", "OSDs are down: osd.2"), ["release", "blocklist rm"])
    returned.osd_up = True
    returned.passes(60, own, *returned.others)
    assert (own.report.state, returned.done[2:]) == ("watching", ["map", "restore"])


def test_an_osd_in_a_virtual_machine_is_a_sign_of_life(world):
    world.osd_up, world.osd_address = True, "10.50.1.13"
    world.passes(600, *world.others)
    assert world.done == []


@pytest.mark.parametrize(("groups", "proof"), [("active+degraded", ["map"]), ("undersized+peered", [])])
def test_the_machine_of_an_osd_starts_first_even_if_data_is_unavailable(returned, groups, proof):
    ran = {"volatile.last_state.power": "RUNNING", "user.meshctl": "true", "cluster.evacuate": "stop"}
    for name in ("bound", "osd-10-50-1-13"):
        returned.add(name, "node3", vm=True, running=False, config=ran)
    returned.osd_up, returned.osd_address, returned.groups = False, "10.50.1.13", groups
    returned.passes(600, own := returned.agent(3), *returned.others)
    assert returned.done == ["release", "blocklist rm", *proof, "restore", "start osd-10-50-1-13"]
    returned.osd_up, returned.groups = True, "active+clean"
    returned.passes(60, own, *returned.others)
    assert (own.report.state, returned.done[-1]) == ("watching", "start bound")


def test_a_restoration_that_fails_is_tried_ever_more_rarely(returned):
    returned.failing = {"restore"}
    returned.passes(1800, own := returned.agent(3))
    assert (own.report, returned.done[2:]) == (("returning", "restore"), ["map"] * 3)


def test_a_host_that_cannot_map_an_image_gets_no_instances(returned):
    returned.failing = {"map", why := "the host cannot map a Ceph image and needs a reboot: map"}
    returned.passes(600, own := returned.agent(3))
    assert (own.report, returned.done[2:]) == (("returning", why), [])


def test_a_virtual_machine_waits_while_the_target_of_its_migration_has_it_open(world, caplog):
    world.add("vm", "node3", vm=True, running=False, config={"volatile.last_state.power": "RUNNING"})
    world.watchers = ("10.50.1.3", "10.50.1.2")
    world.passes(600, *world.others)
    assert (world.on("node3"), world.running) == (["vm"], {"web", "db"})
    assert "incus/virtual-machine_vm is still open on the host with the address 10.50.1.2" in caplog.text
    world.watchers = ("10.50.1.3",)
    world.passes(35, *world.others)
    assert world.done[-1] == "start vm"


def test_only_what_moves_live_returns_and_what_had_to_stay_starts(world):
    world.add("vm", "node3", vm=True, running=False, config={"volatile.last_state.power": "RUNNING"})
    world.add(
        "pinned", "node3", running=False, config={"cluster.evacuate": "stop", "volatile.last_state.power": "RUNNING"}
    )
    world.passes(60, *world.others)
    world.done.clear()
    world.node3(up=True)
    world.passes(90, world.agent(3))
    assert world.done[2:] == ["map", "restore", "start pinned", "vm live to node3"]
    assert sorted(one.name for one in moving.read_inventory(world).instances if one.origin == "node3") == ["db", "web"]


def test_instances_start_by_priority_until_the_memory_is_full(world):
    world.memory(node1=4, node2=3)
    world.configure("web", {"limits.memory": "4GiB"})
    world.configure("db", {"limits.memory": "4GiB"})
    world.passes(600, *world.others)
    assert world.done == TAKEN[:3]
    found = moving.read_inventory(world)
    (left,) = placement.stranded(found)
    assert placement.not_healed_because(left, found) == "it needs 4 GiB of memory, and no host has more than 3 GiB free"
    world.memory(node2=4)
    world.passes(60, *world.others)
    assert world.done == TAKEN


def test_instances_that_the_topology_keeps_apart_start_on_different_hosts(world):
    world.memory(node1=64, node2=2)
    world.keep_apart("db", "web")
    world.passes(60, *world.others)
    assert world.done == TAKEN


def test_an_instance_with_a_backup_record_holds_up_no_other_and_the_advice_frees_it(world):
    world.sql("INSERT INTO instances_backups VALUES (2, 'web/backup0')")
    world.passes(60, *world.others)
    assert world.done == ["blocklist add", "db to node1", "start db"]
    rescue.forget_backups(world, "node3")
    world.passes(60, *world.others)
    assert world.done[3:] == ["web to node2", "start web"]


def test_cephfs_clients_stay_banned_when_the_fence_is_lifted(world):
    world.servers = {"gid_1": {"name": "node1", "addr": "10.50.1.1:6801/5"}}
    world.passes(60, *world.others)
    world.node3(up=True)
    world.passes(60, world.agent(3))
    assert world.blocklist == {"10.50.1.3:0/77"}


def test_a_host_that_an_operator_has_fenced_stays_so(returned):
    returned.keys.clear()
    returned.passes(600, returned.agent(3))
    assert returned.done == []


def test_so_does_one_that_is_removed_while_it_closes_its_disks(returned):
    returned.run_program = lambda *_, **__: returned.keys.clear() or ""
    returned.failing = {"an operator has removed this host meanwhile"}
    returned.passes(600, returned.agent(3))
    assert returned.blocklist == {FENCE}


def test_a_host_that_flaps_stays_out_until_it_has_run_for_a_day(returned):
    returned.ceph(HealingRecord(out=True, losses=(1, 2, 3)).store_command("node3"))
    returned.passes(600, own := returned.agent(3))
    assert (own.report.state, returned.done) == ("flapping", ["release", "blocklist rm"])
    returned.now += 86400
    returned.passes(60, own)
    assert (own.report.state, HealingRecord.of("node3", returned.keys)) == ("watching", HealingRecord())


@pytest.mark.parametrize(
    ("neighbours", "locked", "done"), [(False, False, ["silence"]), (True, False, []), (False, True, [])]
)
def test_only_a_host_that_is_alone_silences_its_instances(world, neighbours, locked, done):
    world.failing, world.neighbours, world.locked = {"sql", "ceph"}, neighbours, locked
    world.passes(600, world.others[0])
    assert world.done == done


def test_the_manual_draws_every_state():
    page = (Path(__file__).parents[2] / "docs/explanation/healing.md").read_text()
    section = page.partition("## States")[2].partition("\n## ")[0]
    assert [one for one in (*HealingState, *Phase) if one.value not in section] == []
