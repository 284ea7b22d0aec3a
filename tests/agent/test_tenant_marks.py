"""A tenant can write meshctl's marks and the power state of an instance, but gains nothing by that."""

import shlex

import pytest

from meshctl.agent import poweroff
from meshctl.agent.guard import publishing
from meshctl.agent.instances import capacity, marks, mobility, moving, placement, starts, stop_order
from meshctl.agent.instances.capacity import GIB, Capacity
from tests.fakes.healing_cluster import Copy
from tests.fakes.healing_faults import Faults
from tests.fakes.healing_outcome import simulation
from tests.fakes.incus_daemons import IncusDaemons

LARGE = {"limits.memory": "4GiB"}


@pytest.fixture
def daemons():
    daemons = IncusDaemons()
    daemons.add_project("shop")
    daemons.add_project("office", restricted="false")
    return daemons


def read(daemons, name):
    found = moving.read_inventory(daemons)
    return next(one for one in found.instances if one.name == name), found


def publish(daemons, member, *processes):
    daemons.run = lambda *_: "\n".join(processes)
    value = str(publishing.with_tenants(daemons, member, Capacity(8 * GIB, 0)))
    daemons.database.execute("REPLACE INTO nodes_config VALUES (?, ?, ?)", [int(member[-1]), capacity.KEY, value])
    daemons.sleep(10)


def free_gibibytes(daemons, member):
    return placement.free_memory(moving.read_inventory(daemons), member) / GIB


@pytest.mark.parametrize(("value", "restricted"), [("true", True), ("Yes", True), ("1", True), ("false", False)])
def test_a_project_is_restricted_by_every_word_that_incus_takes_for_true(daemons, value, restricted):
    daemons.add_project("blog", value)
    daemons.add("guest", "node1", project="blog")
    assert read(daemons, "guest")[0].restricted is restricted


def test_only_the_default_project_has_machines_for_osds(daemons):
    daemons.add("osd-1", "node1", vm=True, config={marks.MANAGED: "true"})
    daemons.add("osd-2", "node1", vm=True, config={marks.MANAGED: "true"}, project="shop")
    assert [one.name for one in moving.read_inventory(daemons).instances if one.runs_an_osd] == ["osd-1"]


@pytest.mark.parametrize(
    ("project", "key", "may_return"),
    [("office", marks.ORIGIN, True), ("shop", marks.INCUS_ORIGIN, True), ("shop", marks.ORIGIN, False)],
)
def test_a_tenants_mark_does_not_open_a_member_that_is_scheduled_manually(daemons, project, key, may_return):
    daemons.sql("INSERT INTO nodes_config VALUES (1, 'scheduler.instance', 'manual')")
    daemons.add("guest", "node3", config={key: "node1"}, project=project)
    assert ("node1" in placement.candidates(*read(daemons, "guest"))) is may_return


def test_a_tenants_instance_still_prefers_the_host_that_it_came_from(daemons):
    daemons.memory(node1=4, node2=8)
    daemons.add("guest", "node3", config={marks.ORIGIN: "node1"}, project="shop")
    assert placement.candidates(*read(daemons, "guest")) == ["node1", "node2"]


def test_a_mark_in_a_profile_is_ignored(daemons):
    daemons.database.execute("INSERT INTO profiles_config VALUES (1, ?, ?)", [marks.START, marks.PENDING])
    assert marks.START not in read(daemons, "web")[0].config


def test_a_long_value_is_cut_without_changing_its_number(daemons):
    daemons.configure("web", {"boot.autostart.priority": f"{7:0100000d}"})
    web, _ = read(daemons, "web")
    assert (len(web.config["boot.autostart.priority"]), web.number("boot.autostart.priority")) == (4096, 7)


def test_a_tenants_machine_takes_memory_from_its_start_until_its_host_sees_no_process(daemons):
    publish(daemons, "node1")
    daemons.add("guest", "node1", vm=True, config=LARGE, project="shop")
    free = [free_gibibytes(daemons, "node1")]
    for processes, power in ((["shop_guest"], "RUNNING"), (["shop_guest"], "STOPPED"), ([], "RUNNING")):
        daemons.configure("guest", {marks.POWER: power})
        publish(daemons, "node1", *processes)
        free.append(free_gibibytes(daemons, "node1"))
    daemons.record_start("guest")
    assert [*free, free_gibibytes(daemons, "node1")] == [4, 4, 4, 8, 4]


def test_a_host_with_the_guard_of_an_earlier_release_is_believed_about_instances_that_have_run(daemons):
    daemons.memory(node1=8)
    daemons.add("guest", "node1", vm=True, config=LARGE, project="shop")
    daemons.add("new", "node1", vm=True, running=False, config=LARGE | {marks.POWER: "RUNNING"}, project="shop")
    assert free_gibibytes(daemons, "node1") == 4


def test_a_forged_power_state_causes_no_shortfall(daemons):
    daemons.memory(node1=8, node2=8)
    daemons.add("guest", "node3", vm=True, config={"limits.memory": "1TiB"}, project="shop")
    publish(daemons, "node3", "shop_guest")
    assert placement.shortfall(moving.read_inventory(daemons), ["node3"]).instances == ("shop/guest",)
    publish(daemons, "node3")
    assert placement.shortfall(moving.read_inventory(daemons), ["node3"]).instances == ()


def test_the_owner_gets_memory_first_and_the_tenants_take_turns(daemons):
    daemons.add_project("blog")
    for name, priority in {"shop1": 99, "shop2": 98, "blog1": 2, "blog2": 1, "office1": 3}.items():
        daemons.add(name, "node3", config={"boot.autostart.priority": str(priority)}, project=name[:-1])
    ordered = placement.in_order(moving.read_inventory(daemons).instances)
    assert [one.name for one in ordered] == ["web", "office1", "db", "shop1", "blog1", "shop2", "blog2"]


@pytest.mark.parametrize(("project", "seconds"), [("office", starts.LONGEST_DELAY), ("shop", 0)])
def test_a_caller_that_waits_for_all_starts_waits_for_no_delay_of_a_tenant(daemons, project, seconds):
    daemons.add("first", "node1", config={"boot.autostart.delay": "1200"}, project=project)
    daemons.add("second", "node1", project=project)
    began = daemons.now
    assert not list(starts.start_all(daemons, moving.read_inventory(daemons).on("node1"), moving.start))
    assert seconds <= daemons.now - began < seconds + 1


def test_a_tenant_stops_beside_the_owner_in_a_limited_number_of_batches(daemons):
    for number in range(5):
        daemons.add(f"shop{number}", "node3", config={"boot.stop.priority": str(9 - number)}, project="shop")
    daemons.add("mail", "node3", config={"boot.stop.priority": "1"}, project="office")
    sequences = stop_order.sequences(moving.read_inventory(daemons).instances)
    assert [[[one.name for one in batch] for batch in batches] for batches in sequences] == [
        [["mail"], ["db"], ["web"]],
        [["shop0"], ["shop1"], ["shop2", "shop3", "shop4"]],
    ]


def test_a_shutdown_stops_the_instances_of_a_tenant_too(daemons):
    daemons.add("guest", "node1", project="shop")
    assert poweroff.Shutdown(daemons, "node1").stop_instances()
    assert daemons.done == ["stop guest"]


def test_the_name_of_a_backup_stays_one_word_of_the_advice(daemons):
    daemons.database.execute("INSERT INTO instances_backups VALUES (2, ?)", ["web/it's `new`?"])
    _, command, _ = mobility.backup_obstacle(read(daemons, "web")[0]).split("`")
    path = "/1.0/instances/web/backups/it%27s%20%60new%60%3F?project=default"
    assert shlex.split(command) == ["incus", "query", "-X", "DELETE", path]


def test_a_tenant_that_keeps_setting_the_mark_does_not_keep_a_host_from_returning():
    with simulation() as cluster:
        cluster.add_project("shop")
        cluster.add("guest", "node3", config={"cluster.evacuate": "stop"}, project="shop")
        faults, node3 = Faults(cluster), cluster.hosts["node3"]
        faults.after_call = lambda *_: cluster.configure("guest", {marks.START: marks.PENDING})
        cluster.scheduler.run(10)
        faults.power_off(node3, 60)
        cluster.scheduler.run(250)
        assert "node3 is returning" in "\n".join(cluster.events)
        assert (node3.process.agent.report.state, cluster.runs(node3, "guest")) == ("watching", True)


def test_a_tenants_machine_keeps_its_memory_between_its_move_and_its_start():
    with simulation() as cluster:
        cluster.add_project("shop")
        for name, priority in {"vm-first": "2", "vm-second": "1"}.items():
            cluster.add(name, "node3", vm=True, config=LARGE | {"boot.autostart.priority": priority}, project="shop")
            cluster.hosts["node3"].copies[name] = Copy()
        cluster.add("settled", "node1", project="shop")
        publish(cluster, "node1", "shop_settled")
        del cluster.run
        cluster.memory(node2=2)
        faults = Faults(cluster)
        faults.hang_start("vm-first", 200)
        cluster.scheduler.run(10)
        faults.power_off(cluster.hosts["node3"], 1e6)
        cluster.scheduler.run(100)
        assert [cluster.host_of(name).name for name in ("vm-first", "vm-second")] == ["node1", "node3"]
