"""Whatever one tenant sets, the simulated cluster heals all other instances as fast as it does without that tenant."""

import functools
import re
from types import SimpleNamespace

from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st

from meshctl.agent.guard import loop, publishing
from meshctl.agent.instances import capacity, marks, moving
from meshctl.agent.instances.capacity import GIB, MIB, Capacity
from meshctl.roles.instances import crashed, presence, status
from meshctl.roles.monitoring import rules
from tests.fakes.healing_cluster import Copy
from tests.fakes.healing_faults import Faults
from tests.fakes.healing_outcome import simulation
from tests.fakes.healing_services import GLANCE
from tests.fuzz.budget import budget, no_hang
from tests.fuzz.tenant_input import GUESTS, Guest
from tests.unit.cli.conditions import TRIANGLE

ALERTS = rules.alerts(TRIANGLE)
SMALL = 8 * MIB
"""The memory that a container really uses, and the size of a virtual machine that the tenant really runs.

A guest that really fills the hosts competes with the others. That is a matter for the project's quota.
"""
OTHERS = {"web", "db", "vm3", "vm-large", "vm-office", "blog-db", "blog-web", "vm-blog"}
"""The instances of the owner and of a second tenant that must restart after the loss of node3."""


def add_running(cluster, name, member, **options):
    cluster.add(name, member, **options)
    cluster.hosts[member].copies[name] = Copy()


def add_other_projects(cluster):
    """Add instances that wait for each other, and that leave the remaining hosts less than 3 GiB."""
    cluster.add_project("office", restricted="false")
    cluster.add_project("blog")
    add_running(cluster, "vm-large", "node3", vm=True, config={"limits.memory": "2GiB"})
    add_running(cluster, "vm-office", "node3", vm=True, project="office")
    add_running(cluster, "blog-db", "node3", project="blog", config={"boot.autostart.priority": "1"})
    add_running(cluster, "blog-web", "node3", project="blog")
    add_running(cluster, "vm-blog", "node3", vm=True, project="blog", config={"limits.memory": "2GiB"})


def add_tenant(cluster, guests):
    cluster.add_project("shop")
    for number, guest in enumerate(one for one in guests for _ in range(one.count)):
        name, runs = f"{guest.name}-t{number}", guest.state == "running"
        config = guest.config | ({"limits.memory": str(SMALL)} if runs and guest.is_vm else {})
        cluster.add(name, guest.member, vm=guest.is_vm, running=runs, config=config, project="shop")
        if runs:
            cluster.hosts[guest.member].copies[name] = Copy()
        if guest.state == "stopped":
            cluster.record_start(name)
        if guest.start_hangs:
            cluster.hanging_until[name] = cluster.now + 1000
        if guest.backup:
            row = [cluster.id_of(name), f"{name}/{guest.backup}"]
            cluster.database.execute("INSERT INTO instances_backups VALUES (?, ?)", row)


def running_on(cluster, host):
    return [one for one in moving.read_inventory(cluster).on(host.name) if cluster.runs(host, one.name)]


def publish_capacities(cluster):
    """Do what the guard of each host does, with the guard's own code for the tenants' instances."""
    cluster.scheduler.after(loop.PUBLISH, lambda: publish_capacities(cluster))
    for host in filter(cluster.incus_answers, cluster.hosts.values()):
        running = running_on(cluster, host)
        processes = " ".join(one.directory for one in running)
        system = SimpleNamespace(sql=cluster.sql, run=lambda *_, processes=processes: processes)
        measured = Capacity(5 * GIB, 0, used={one.directory: SMALL for one in running if not one.is_vm}, threads=8)
        row = [host.number, capacity.KEY, str(publishing.with_tenants(system, host.name, measured))]
        cluster.database.execute("REPLACE INTO nodes_config VALUES (?, ?, ?)", row)


def alerts_about_tenant(cluster):
    """Return the names of the alerts that `doctor` finds for the instances of the tenant."""
    inventory = moving.read_inventory(cluster)
    findings = [
        *status._not_started_findings(TRIANGLE, inventory),
        *crashed.findings(TRIANGLE, inventory),
        *presence.not_running_findings(inventory, [], ["node1", "node2"], {}),
    ]
    alerts = [alert for finding in findings for alert in finding.alerts]
    return {alert.name for alert in alerts if alert.labels["name"].startswith("shop/")}


def start_times(guests):
    """Switch node3 off, and return the time at which each of the other instances runs again."""
    with simulation() as cluster:
        add_other_projects(cluster)
        add_tenant(cluster, guests)
        publish_capacities(cluster)
        faults = Faults(cluster)
        cluster.scheduler.run(10)
        faults.power_off(cluster.hosts["node3"], 1e6)
        cluster.scheduler.run(35)
        assert not [name for name in alerts_about_tenant(cluster) if ALERTS[name].get("critical")]
    starts = (re.fullmatch(r" *([\d.]+) s  node\d: start (\S+)", event) for event in cluster.events)
    return {one[2]: float(one[1]) for one in starts if one and one[2] in OTHERS}


@functools.cache
def usual_start_times():
    return start_times([])


def stopped_giants(config, *members):
    return [Guest(member=one, state="stopped", is_vm=True, config=config) for one in members]


def test_without_the_tenant_all_other_instances_restart():
    assert usual_start_times().keys() == OTHERS


@settings(budget(20), phases=[Phase.explicit, Phase.generate])  # Shrinking would take minutes.
@given(st.lists(GUESTS, min_size=1, max_size=4))
@example([Guest(config={"boot.autostart.priority": "100", "boot.autostart.delay": "1200"})])
@example([Guest(config={"boot.autostart.priority": "0" * 5000})])
@example([Guest(config={"boot.autostart.priority": "100"}, count=25, start_hangs=True)])
@example(stopped_giants({"limits.memory": "16GiB", marks.START: marks.PENDING}, "node1", "node2"))
@example(stopped_giants({"limits.memory": "16GiB", marks.POWER: "RUNNING"}, "node1", "node2"))
@example(stopped_giants({"limits.memory": "2GiB", marks.POWER: "RUNNING"}, "node3", "node3", "node3"))
@example(stopped_giants({marks.POWER: "RUNNING"}, "node3"))
@example(stopped_giants({marks.START: marks.FAILED}, "node1"))
def test_every_other_instance_is_healed_as_fast_as_without_the_tenant(guests):
    with no_hang():
        times = start_times(guests)
    late = {
        name: times.get(name) for name, usual in usual_start_times().items() if times.get(name, 1e6) > usual + GLANCE
    }
    assert not late, f"without the tenant, they start at {usual_start_times()}"
