"""Where the copies are, which flags are set, and what is full: from real output, changed where it has to be."""

import json
from dataclasses import replace

from meshctl.contract.condition import Part, PlacementGroup, State
from meshctl.roles.ceph_health.diagnosis import diagnose
from meshctl.roles.ceph_health.state import Group, Growth
from meshctl.roles.ceph_health.status import condition, condition_from_state, placement
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost, World
from tests.roles.ceph_health.healthy_ceph import MESH, data, healthy, map_of


async def test_a_map_in_a_form_that_nobody_here_knows_is_no_crash() -> None:
    world = World(status=json.loads(data("status")), standbys=["node1"], refused={"pg dump": 22, "osd df": 22})
    hosts = [CephHost(name=node.name, world=world, mon={"quorum": [0]}) for node in MESH.nodes]
    found = await condition(cluster_of(MESH, hosts))
    assert found.state is State.BROKEN
    assert found.detail.startswith("node1: `ceph osd dump` should print")


def test_a_healthy_cluster() -> None:
    found = condition_from_state(MESH, healthy())
    assert (found.state, found.findings, found.unknown) == (State.HEALTHY, (), "")
    assert found.detail == "HEALTH_OK; 3 of 3 OSDs up, 1.0 of 24.0 GiB used"
    assert found.nodes["node1"] == Part(State.HEALTHY, "active mgr")
    assert len(found.placement) == 33
    assert {frozenset(group.hosts) for group in found.placement} == {frozenset({"node1", "node2", "node3"})}
    assert {group.min_size for group in found.placement} == {2}


def test_copies_on_osds_that_are_down_do_not_count() -> None:
    look = healthy()
    group = Group("2.1f", "stale+active+clean", (0, 1, 2147483647))
    down = replace(look, osds=replace(look.osds, up=frozenset({1, 2})), groups=(group,))
    assert placement(down) == (PlacementGroup("2.1f", ("node1",), 2),)
    assert condition_from_state(MESH, down).nodes["node3"] == Part(State.DEGRADED, "osd.0 down")


def test_a_recovering_group_has_a_copy_behind() -> None:
    states = [
        "active+clean",
        "active+undersized+degraded",
        "active+recovering+degraded",
        "active+recovery_wait+degraded",
    ]
    look = replace(healthy(), groups=tuple(Group("2.0", state, (0, 1, 2)) for state in states))
    assert [group.behind for group in placement(look)] == [False, False, True, True]


def test_flags_wherever_they_are_set() -> None:
    dump = json.loads(data("osd_dump"))
    dump["flags_set"] += ["noout"]
    dump["crush_node_flags"] = {"node2": ["noout"]}
    dump["osds"][0]["state"] += ["noin"]
    one = replace(healthy(), osds=map_of(json.dumps(dump)))
    assert [finding.evidence for finding in diagnose(one)] == [
        "noout is set on the cluster",
        "noout is set on node2",
        "noin is set on osd.0",
    ]
    assert [finding.fix for finding in diagnose(one)][
        1
    ] == "If the flag is not intended, run `ceph osd unset-group noout node2`"


def test_full_osds_and_skewed_clocks() -> None:
    status = replace(
        healthy().status,
        health="HEALTH_WARN",
        checks={"OSD_NEARFULL": "1 nearfull osd(s)", "MON_CLOCK_SKEW": "clock skew detected on mon.node2"},
    )
    look = replace(healthy(), status=status)
    assert [(one.issue, one.evidence) for one in diagnose(look)] == [
        ("full-osd", "OSD_NEARFULL: 1 nearfull osd(s) (osd.0 5 %, osd.1 0 %, osd.2 0 %)"),
        ("clock-skew", "Ceph's monitors report: clock skew detected on mon.node2"),
    ]
    assert condition_from_state(MESH, look).problems == ()


def test_a_full_ceph_has_its_own_alert_and_the_advice_stops_the_writer_first() -> None:
    status = replace(healthy().status, checks={"OSD_FULL": "1 full osd(s)", "POOL_NEARFULL": "1 pool(s) nearfull"})
    growth = (Growth("shop/db", "/srv", 3 << 30),)
    full, nearly = diagnose(replace(healthy(), status=status, utilization={0: 95.1}, growth=growth))
    assert [one.alerts[0].name for one in (full, nearly)] == ["ceph-full", "full-osd"]
    assert full.evidence.endswith("these have grown most: /srv of shop/db by 3 GiB")
    assert "`incus stop --force db --project shop & sleep 10; ceph osd set-full-ratio 0.956; wait`" in full.fix


def test_slow_heartbeats_say_that_they_may_have_passed() -> None:
    status = replace(healthy().status, health="HEALTH_WARN", checks={"OSD_SLOW_PING_TIME_BACK": "slow", "NEW": "new"})
    past, unknown = condition_from_state(MESH, replace(healthy(), status=status)).problems
    assert past.advice.startswith("Ceph shows this warning for 15 minutes")
    assert unknown.advice == ""


def test_without_a_manager_nobody_knows_where_the_copies_are() -> None:
    found = condition_from_state(MESH, replace(healthy(), groups=None, manager=""))
    assert found.unknown == "no manager reports where the copies of the data are stored"


def test_a_manager_that_knows_only_some_groups_cannot_say_who_may_fail() -> None:
    look = healthy()
    found = condition_from_state(MESH, replace(look, groups=(look.groups or ())[:5]))
    assert found.unknown == "the manager has reported 5 of 33 placement groups"


def test_data_that_cannot_be_written_is_broken() -> None:
    status = replace(healthy().status, health="HEALTH_WARN", pgs={"active+clean": 32, "undersized+peered": 1})
    assert condition_from_state(MESH, replace(healthy(), status=status)).state is State.BROKEN


def test_the_osds_are_those_of_the_map() -> None:
    seen = map_of(data("osd_dump"))
    assert seen.hosts == {0: "node3", 1: "node1", 2: "node2"}
    assert seen.up == seen.inside == {0, 1, 2}
    assert (seen.min_sizes, seen.flags) == ({1: 2, 2: 2}, ())


def test_a_paused_cluster_is_broken() -> None:
    """`ceph osd pause` sets flags of other names."""
    dump = json.loads(data("osd_dump"))
    dump["flags_set"] += ["pauserd", "pausewr", "nodeep-scrub"]
    status = replace(healthy().status, health="HEALTH_WARN", checks={"OSDMAP_FLAGS": "pauserd,pausewr flag(s) set"})
    found = condition_from_state(MESH, replace(healthy(), status=status, osds=map_of(json.dumps(dump))))
    assert (found.state, found.problems) == (State.BROKEN, ())
    assert [(one.issue, one.fix.partition("`")[2]) for one in found.findings] == [
        ("paused-ceph", "ceph osd unpause`"),
        ("flag-left-behind", "ceph osd unset nodeep-scrub`"),
    ]


def test_a_flag_that_nobody_here_knows_is_told_in_cephs_words() -> None:
    status = replace(healthy().status, health="HEALTH_WARN", checks={"OSDMAP_FLAGS": "nonew flag(s) set"})
    assert [one.what for one in condition_from_state(MESH, replace(healthy(), status=status)).problems] == [
        "nonew flag(s) set"
    ]


def test_an_osd_that_counts_for_a_host_that_is_not_there() -> None:
    look = healthy()
    (finding,) = condition_from_state(MESH, replace(look, osds=replace(look.osds, strays={2: "x"}))).findings
    assert (finding.issue, finding.host) == ("osd-of-no-host", "node2")
    assert finding.fix.startswith("Run `ceph osd crush move osd.2 host=node2 root=default; ceph osd crush rm x`")


def test_what_was_degrades_nothing() -> None:
    status = replace(healthy().status, health="HEALTH_WARN", checks={"RECENT_CRASH": "1 daemons have crashed"})
    found = condition_from_state(MESH, replace(healthy(), status=status))
    assert found.state is State.HEALTHY
    assert "ceph crash archive-all" in found.problems[0].advice


def test_a_single_copy_that_waits_for_itself_is_a_known_issue() -> None:
    """With more copies the others' answers end it, so that nothing has to be done."""
    states = {"2.0": (0,), "2.1": (0,), "2.2": (0, 1)}
    waiting = tuple(Group(name, "active+undersized+degraded+laggy", acting) for name, acting in states.items())
    found = condition_from_state(MESH, replace(healthy(), groups=(*waiting, Group("2.3", "active+undersized", (0,)))))
    assert found.state is State.BROKEN
    (finding,) = found.findings
    assert (finding.issue, finding.evidence) == (
        "stalled-single-copy",
        "osd.0 has the only copy of these laggy placement groups: 2.0, 2.1",
    )
    assert "`ceph osd down 0`" in finding.fix
    assert condition_from_state(MESH, replace(healthy(), groups=waiting[2:])).findings == ()


def test_old_keys_alone_do_not_make_ceph_broken():
    def state_with(*errors):
        checks = dict.fromkeys(errors, "an error")
        status = replace(healthy().status, health="HEALTH_ERR", checks=checks, errors=frozenset(errors))
        return condition_from_state(MESH, replace(healthy(), status=status)).state

    assert state_with("AUTH_INSECURE_SERVICE_KEY_TYPE") is not State.BROKEN
    assert state_with("AUTH_INSECURE_SERVICE_KEY_TYPE", "MON_DISK_CRIT") is State.BROKEN
