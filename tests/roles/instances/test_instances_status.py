"""The memory margin, the notes about virtual machines, and the gate."""

from dataclasses import replace

import pytest

from meshctl.agent import database
from meshctl.agent.instances import marks, moving, mtu
from meshctl.agent.instances.capacity import GIB
from meshctl.condition import planned_margin
from meshctl.condition.margin import collect_facts, may_fail
from meshctl.contract.condition import State
from meshctl.contract.role import Problem
from meshctl.roles.instances import presence, role, status
from meshctl.roles.instances.role import HostFacts, InstancesRole
from meshctl.services.incus import virtualization
from meshctl.services.incus.virtualization import Support
from meshctl.services.systemd.units import Unit
from meshctl.topology.incus_section import Incus
from tests.fakes.incus_daemons import IncusDaemons
from tests.roles import golden

TRIANGLE = replace(golden.topology("triangle"), incus=Incus(reserved_memory=2 * GIB))
ABLE = HostFacts(
    Unit("guard", "active"),
    Support("GenuineIntel", extensions=True, kvm=True, firmware=True, threads=8),
    runs_vms=True,
    shutdown=Unit("shutdown", "active", enabled=True),
)


@pytest.fixture
def daemons():
    made = IncusDaemons()
    made.memory(node1=8, node2=8, node3=16)
    return made


def judged(daemons, topology=TRIANGLE, failed=None, **hosts):
    facts = {node.name: ABLE for node in topology.nodes} | hosts
    facts = {name: replace(one, running=daemons.running & {*daemons.on(name)}) for name, one in facts.items()}
    return status.build_condition(topology, facts, moving.read_inventory(daemons), failed or {})


@pytest.mark.parametrize(
    ("record", "running", "state", "evidence"),
    [
        ("closed", True, State.HEALTHY, "app crashed within the last hour, and is running"),
        ("closed", False, State.HEALTHY, "app crashed within the last hour, and is stopped"),
        ("waiting", False, State.DEGRADED, "app crashed, and waits for its restart"),
        ("given-up", False, State.DEGRADED, "app crashed, and stays stopped after 3 restarts"),
    ],
)
def test_a_crash_is_reported_but_is_no_problem_for_a_gate(daemons, record, running, state, evidence):
    daemons.add("app", "node1", running=running)
    (app,) = moving.read_inventory(daemons).on("node1")
    daemons.configure("app", {marks.CRASHES: f"{record} {app.id} 1 2"})
    condition = judged(daemons)
    assert (condition.state, [one.evidence for one in condition.findings]) == (state, [evidence])
    assert not condition.problems


def test_free_memory_on_two_hosts_does_not_add_up_for_one_instance(daemons):
    assert judged(daemons).detail == "2 running, 0 stopped, enough memory if a host fails, 3 of 3 hosts can run VMs"
    daemons.add("big", "node3", vm=True, config={"limits.memory": "10GiB"})
    condition = judged(daemons)
    assert (condition.state, condition.detail.split(", ")[2]) == (
        State.DEGRADED,
        "2.1 GiB more memory needed if node3 fails",
    )
    facts = collect_facts(TRIANGLE, ["node1", "node2", "node3"], {"instances": condition})
    assert list(map(str, may_fail(facts, "node3"))) == ["memory: the other hosts lack 2.1 GiB of memory for big"]
    assert may_fail(facts, "node1") == []


@pytest.mark.parametrize(
    ("network", "address", "issues"),
    [("overlay", "10.20.1.5", ["duplicate-address"]), ("overlay", "none", []), ("bridge", "10.20.1.5", [])],
)
def test_a_running_instance_that_ovn_would_not_start_again_is_an_issue(daemons, network, address, issues):
    nic = {"eth0": {"type": "nic", "network": network, "ipv4.address": address}}
    daemons.add("app", "node1", devices=nic)
    daemons.add("copy", "node1", running=False, devices=nic)
    assert [one.issue for one in judged(daemons).findings] == issues


def test_hosts_with_different_numbers_of_threads_get_a_note(daemons):
    (note,) = judged(daemons, node2=replace(ABLE, support=replace(ABLE.support, threads=4))).findings
    assert (note.issue, note.advisory) == ("mixed-cpu-threads", True)
    assert note.evidence.endswith("between hosts with 8 (node1, node3) and 4 (node2) CPU threads")


def test_a_container_counts_with_its_use_once_that_is_measured(daemons):
    daemons.configure("db", {"limits.memory": "12GiB"})
    assert judged(daemons).state is State.DEGRADED
    daemons.memory(node3=16, used={"db": GIB})
    assert judged(daemons).state is State.HEALTHY


def test_the_designed_margin_counts_memory_and_copies(daemons):
    assert (
        planned_margin.margin(TRIANGLE, moving.read_inventory(daemons))
        == "it survives the loss of any one host, 3 of 3 cables are redundant"
    )
    single_copy = replace(TRIANGLE, ceph=TRIANGLE.ceph.model_copy(update={"replicas": 1}))
    assert planned_margin.margin(single_copy, moving.read_inventory(daemons)).startswith("it has no host to spare")
    daemons.add("big", "node3", config={"limits.memory": "9GiB"})
    assert planned_margin.margin(TRIANGLE, moving.read_inventory(daemons)) == (
        "it has no host to spare, 3 of 3 cables are redundant, up to 1.1 GiB of memory is missing when a host is lost"
    )


def test_a_host_without_kvm_and_another_vendor_are_notes(daemons):
    without = replace(ABLE, support=Support("GenuineIntel"), runs_vms=False)
    condition = judged(
        daemons, node1=without, node2=replace(ABLE, support=replace(ABLE.support, vendor="AuthenticAMD"))
    )
    assert condition.state is State.HEALTHY
    assert [(one.issue, one.evidence) for one in condition.findings] == [
        ("no-virtual-machines", "the host's CPU offers no virtualization; enable VT-x or AMD-V (SVM) in the firmware"),
        (
            "mixed-cpu-vendors",
            "virtual machines cannot migrate live between the CPUs of AuthenticAMD (node2) and GenuineIntel (node3)",
        ),
    ]
    assert (
        judged(
            daemons, replace(TRIANGLE, incus=Incus(virtual_machines=False, reserved_memory=2 * GIB)), node1=without
        ).findings
        == ()
    )


def test_the_gate_fails_where_incus_could_run_virtual_machines_and_does_not(daemons):
    (problem,) = judged(daemons, node2=replace(ABLE, runs_vms=False)).problems
    assert (problem.host, problem.expected) == ("node2", "the qemu driver")


def test_a_cluster_of_an_earlier_version_is_healthy_before_its_next_bootstrap():
    before = HostFacts(
        Unit("guard"), Support("GenuineIntel", extensions=True, kvm=True), runs_vms=False, shutdown=Unit("x")
    )
    condition = judged(IncusDaemons(), node1=before, node2=before, node3=before)
    assert (condition.state, condition.detail) == (
        State.HEALTHY,
        "2 running, 0 stopped, host memory unknown until bootstrap records it, 0 of 3 hosts can run VMs",
    )


def test_a_machine_that_maintenance_would_restart_is_listed_with_its_command(daemons):
    daemons.add("old", "node1", vm=True, config={"migration.stateful": "false"})
    daemons.add("new", "node1", vm=True)
    (finding,) = judged(daemons).findings
    assert "`incus stop old && incus config set old migration.stateful=true && incus start old`" in finding.fix
    assert finding.advisory


def test_an_instance_that_did_not_start_degrades_the_cluster(daemons):
    daemons.add("broken", "node1", running=False, config={marks.START: marks.FAILED})
    condition = judged(daemons)
    assert (condition.state, condition.findings[0].evidence) == (State.DEGRADED, "broken did not start")


def test_existing_machines_and_their_snapshots_keep_their_setting(daemons):
    daemons.sql("INSERT INTO instances_snapshots (id, instance_id) VALUES (7, 1), (8, 2)")
    daemons.sql(*database.default_key([1], "migration.stateful", "false"))
    daemons.sql("INSERT INTO profiles_config VALUES (1, 'migration.stateful', 'true')")
    assert {one.name: one.enabled("migration.stateful") for one in moving.read_inventory(daemons).instances} == {
        "db": False,
        "web": True,
    }
    assert daemons.sql("SELECT * FROM instances_snapshots_config") == [[(7, "migration.stateful", "false")]]


def test_a_placement_scriptlet_of_the_owner_stays():
    ours = role.changed_settings(TRIANGLE, {})
    assert role.changed_settings(TRIANGLE, ours) == {}
    apart = replace(TRIANGLE, incus=Incus(keep_apart=[["ns1", "shop/ns2"]]))
    assert '["default/ns1", "shop/ns2"]' in role.changed_settings(apart, ours)[role.SCRIPTLET]
    assert role.SCRIPTLET not in role.changed_settings(apart, {role.SCRIPTLET: "def instance_placement(a, b): pass"})


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("vendor=A vmx kvm", ""),
        ("vendor=A hypervisor", "nested"),
        ("vendor=A", "firmware"),
        ("vendor=A svm", "/dev/kvm"),
    ],
)
def test_why_a_host_has_no_kvm(words, reason):
    said = virtualization.support(words).without_kvm
    assert (reason in said, bool(said)) == (True, bool(reason))


def test_the_guard_gets_the_reservation_of_its_host():
    unit = next(iter(InstancesRole(golden.topology("triangle")).render(TRIANGLE.nodes[0]).values())).content.decode()
    assert f"guard 1 node1 {3 * GIB // 2} 1\n" in unit


def test_an_instance_that_should_run_and_does_not_is_named(daemons):
    daemons.add("manual", "node1", config={"boot.autostart": "false"})
    daemons.add("failed", "node1", running=False)
    daemons.add("off", "node1", running=False)
    daemons.running -= {"db", "manual"}
    condition = judged(daemons, failed={4: presence.Failure("uuid", "Missing source path")})
    assert (condition.state, condition.detail[:20]) == (State.DEGRADED, "1 running, 4 stopped")
    assert [one.evidence for one in condition.findings] == [
        "db should be running but is not",
        "failed should be running but is not: Missing source path",
    ]


def test_a_host_whose_shutdown_unit_is_stopped_fails_the_gate(daemons):
    (problem,) = judged(daemons, node2=replace(ABLE, shutdown=Unit("shutdown", enabled=True))).problems
    assert (problem.host, problem.what) == ("node2", "at shutdown, instances would not be stopped before Ceph")


def test_an_instance_with_the_mtu_of_earlier_cables_is_named(daemons):
    daemons.configure("db", {"volatile.uuid": "1234"})
    listed = '{"data": [[65000, ["map", []]], [8942, ["map", [["iface-id", "incus-net2-instance-1234-eth0"]]]]]}'
    (finding,) = judged(daemons, node3=replace(ABLE, oversized=mtu.ports(listed))).findings
    assert finding.evidence == "db has an MTU of 8942, but the cables allow only 1442"


def test_a_host_may_not_fail_if_its_instances_might_move_to_one_that_cannot_start_them(daemons):
    unmet = Problem("node2", "Incus is not connected to OVN", "", "", blocks_starts=True)
    condition = judged(daemons, node2=replace(ABLE, unmet=(unmet,)))
    assert condition.state is State.DEGRADED
    facts = collect_facts(TRIANGLE, ["node1", "node2", "node3"], {"instances": condition})
    assert [str(reason) for reason in may_fail(facts, "node3")] == [
        "instances: they might move to node2, which has a fault in Incus"
    ]
    assert may_fail(facts, "node2") == []


def test_a_host_that_withholds_cpu_features_from_all_virtual_machines_is_named(daemons):
    def with_flags(flags):
        return replace(ABLE, support=replace(ABLE.support, features=virtualization.support(flags).features))

    strong = with_flags("sse4_2 aes avx avx2")
    (note,) = judged(daemons, node1=strong, node2=strong, node3=with_flags("sse4_2 aes")).findings
    assert (note.issue, note.host, note.advisory) == ("weak-cpu", "node3", True)
    assert "lack avx, avx2" in note.evidence
    assert not judged(daemons, node1=strong, node2=strong, node3=with_flags("")).findings
