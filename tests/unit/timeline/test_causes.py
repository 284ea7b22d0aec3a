"""First causes, from the logs of real incidents and from sample lines for what the lab cannot produce."""

import json
import re
from dataclasses import replace
from datetime import timedelta

import pytest

from meshctl.agent.guard.events import journal_line
from meshctl.cli.view.timeline import timeline_lines
from meshctl.condition.page import page
from meshctl.condition.timeline.logs import HostLog, align_clocks
from meshctl.roles.handover.history import Run
from tests.lab.incidents import FIRST_CAUSES
from tests.roles import golden
from tests.unit.cli.conditions import HEALTHY
from tests.unit.timeline.captures import RELEASES, START, captured, explain, logs_of

ALL_CAUSES = [cause for causes in FIRST_CAUSES.values() for cause in causes]
KILLED = "systemd ceph-osd@1.service: Main process exited, code=killed, status=9/KILL"
CEPH = "node1 ceph/ceph.log mon.node1 (mon.0) 1 : cluster [WRN]"
DEGRADED = f"{CEPH} Health check failed: 2 pgs degraded (PG_DEGRADED)"


def causes(timeline):
    return [(one.kind, *sorted(one.hosts)) for one in timeline.incidents]


def lock(action, command, who="anna"):
    return f"node1 meshctl-run {action} " + json.dumps({"who": who, "where": "laptop", "run": f"2026Z-{command}"})


def recorded_run(command, *, ok=True, problems=(), log=None):
    """Return the history's entry for the run that `lock` writes to the journal."""
    return Run("2026-01-01 00:00:01 UTC", "anna on laptop", command, ok, 2, 8.0, problems, log or f"2026Z-{command}")


@pytest.mark.parametrize("release", RELEASES)
class TestCaptures:
    @pytest.mark.parametrize("incident", FIRST_CAUSES)
    def test_each_incident(self, release, incident):
        assert causes(explain(captured(incident, release))) == FIRST_CAUSES[incident]

    def test_incidents_in_quick_succession_stay_apart(self, release):
        assert causes(explain(captured(release=release))) == ALL_CAUSES

    def test_without_networkd(self, release):
        logs = {
            name: HostLog(tuple(one for one in log.records if one.source != "systemd-networkd"))
            for name, log in captured(release=release).items()
        }
        assert causes(explain(logs)) == ALL_CAUSES

    def test_a_wrong_clock_changes_nothing(self, release):
        def shifted(host, one):
            by_node2 = one.message.startswith("mon.node2") if one.source == "ceph/ceph.log" else host == "node2"
            return replace(one, at=one.at - 256) if by_node2 else one

        logs = captured(release=release)
        wrong = {name: HostLog(tuple(shifted(name, one) for one in log.records)) for name, log in logs.items()}
        assert causes(explain(wrong)) != ALL_CAUSES
        timeline = explain(wrong | {"node2": replace(wrong["node2"], offset=-256)})
        assert timeline.incidents == explain(logs).incidents
        assert "node2 is 256.0 s behind" in timeline.notes[0]

    def test_a_power_loss_has_its_consequences_in_order(self, release):
        (incident,) = explain(captured("power_loss", release)).incidents
        story = "carrier.*OSPF.*on node2 as down.*fenced.*web restarted on node. after .*booted.*returned to service"
        assert len(incident.doubts) == 1
        assert re.search(story, " ".join(one.text for one in incident.consequences))

    def test_the_cause_is_open_without_the_logs_of_the_host(self, release):
        timeline = explain(captured("power_loss", release) | {"node2": HostLog(readable=False)})
        assert causes(timeline) == [("host-lost", "node2")]
        assert "Without the logs of node2" in timeline.incidents[0].doubts[0]


@pytest.mark.parametrize(
    ("line", "kind"),
    [
        ("kernel e1000e 0000:00:1f.6 eth1: NIC Link is Down", "cable-cut"),
        ("kernel igb 0000:01:00.0 eth1: igb: eth1 NIC Link is Down", "cable-cut"),
        ("kernel mlx5_core 0000:01:00.0 eth1: Link down", "cable-cut"),
        ("kernel r8169 0000:02:00.0 eth3: Link is Down", "nic-down"),
        ("kernel ata2: SATA link down (SStatus 0 SControl 300)", None),
        ("kernel r8169 0000:02:00.0 eth9: Link is Down", None),
        ("kernel I/O error, dev sdb, sector 8 op 0x0:(READ)", "disk-error"),
        ("kernel I/O error, dev loop0, sector 8 op 0x0:(READ)", None),
        ("frr AdjChg: Nbr 10.50.1.2(default) on 10.50.1.2%eth1: Full -> Down (InactivityTimer)", "cable-silent"),
        ("frr %ADJCHANGE: Adjacency to node2 (eth1) for level-2 changed from Up to Down, bfd", "cable-silent"),
        ("frr %ADJCHANGE: neighbor 192.0.2.1(isp) in vrf default Down Peer closed the session", "bgp-down"),
        ("ovn/ovsdb-server-nb.log 4|raft|INFO|term 9: elected leader by 2+ of 3 servers", None),
        ("systemd nightly.service: Failed with result 'exit-code'.", "unit-failed"),
    ],
)
def test_single_messages(line, kind):
    assert [one.kind for one in explain(logs_of(f"1 node1 {line}")).incidents] == ([kind] if kind else [])


OOM = "kernel Out of memory: Killed process 7 (ceph-osd) total-vm:1kB"
AT_LIMIT = "kernel Memory cgroup out of memory: Killed process 7 (java) total-vm:1kB"
LIMITED = "meshctl-instances container web is using up the memory, and is limited to 3 GiB"
LIFTED = "meshctl-instances the guard's limit on the memory of container web has ended"
DOWN, UP = "kernel {}: Link is Down".format, "kernel {}: Link is Up".format
ENDED, BOOTED = "journal last entry of a boot", "journal first entry of a boot"
STORIES = {
    "the kernel kills an OSD": ([f"1 node1 {OOM}", f"2 node1 {KILLED}", f"9 {DEGRADED}"], "out-of-memory"),
    "a limit of the guard explains a kill": ([f"1 node1 {LIMITED}", f"200 node1 {AT_LIMIT}"], "memory-short"),
    "a limit that has ended explains no kill": (
        [f"1 node1 {LIMITED}", f"400 node1 {LIFTED}", f"500 node1 {AT_LIMIT}"],
        "memory-short out-of-memory",
    ),
    "memory runs out elsewhere": ([f"1 node2 {OOM}", f"2 node1 {KILLED}"], "out-of-memory daemon-killed"),
    "one cable does not degrade Ceph": ([f"1 node1 {DOWN('eth1')}", f"9 {DEGRADED}"], "cable-cut ceph-warning"),
    "an old fault explains no new one": ([f"1 node1 {KILLED}", f"9000 {DEGRADED}"], "daemon-killed ceph-warning"),
    "a run kills no daemon": ([f"1 {lock('locked', 'upgrade')}", f"9 node1 {KILLED}"], "run daemon-killed"),
    "a backup does not degrade Ceph": ([f"1 {lock('locked', 'backup')}", f"9 {DEGRADED}"], "run ceph-warning"),
    "the second cable fails later": (
        [f"1 node1 {DOWN('eth1')}", f"900 node1 {DOWN('eth2')}"],
        "cable-cut host-isolated",
    ),
    "a fenced host kills its Incus": (
        [
            "1 node1 meshctl-healing node2 was lost, and is fenced; taking over web",
            f"99 node2 {KILLED.replace('ceph-osd@1', 'incus')}",
        ],
        "fenced",
    ),
    "all cables fail": ([f"1 node1,node2,node3 {DOWN(nic)}" for nic in ("eth1", "eth2")], "mesh-down"),
    "a driver starts without a carrier": (
        [
            f"1 node1 {ENDED}",
            f"60 node1 {BOOTED}",
            *(f"80 node1 {DOWN(f'eth{n}')}" for n in range(4)),
            f"83 node1 {UP('eth1')}",
        ],
        "host-crash",
    ),
    "the power button is pressed": (
        [
            "1 node1 systemd-logind Power key pressed short.",
            "2 node1 systemd-logind System is powering down.",
            f"9 node1 {ENDED}",
            f"99 node1 {BOOTED}",
        ],
        "power-event",
    ),
}


@pytest.mark.parametrize("story", STORIES)
def test_what_can_cause_what(story):
    lines, kinds = STORIES[story]
    assert [one.kind for one in explain(logs_of("\n".join(lines))).incidents] == kinds.split()


def test_a_port_of_a_switch_isolates_its_host_but_a_bond_member_does_not():
    for name, kind in (("switched", "host-isolated"), ("bonded", "nic-down")):
        topology = golden.topology(name)
        node = topology.nodes[0]
        timeline = explain(logs_of(f"1 {node.name} {DOWN(node.plugs[0].nic)}", topology), topology)
        assert [one.kind for one in timeline.incidents] == [kind]


def test_a_symptom_with_two_possible_causes_is_marked():
    timeline = explain(logs_of(f"1 node1 {KILLED}\n2 node2 {KILLED.replace('@1', '@2')}\n9 {DEGRADED}"))
    assert "may belong to another incident: The daemon of osd.1" in timeline.incidents[1].doubts[-1]


@pytest.mark.parametrize(("last", "shown"), [(f"99 node2 {UP('eth2')}", False), ("", True)])
def test_a_reboot_lists_only_the_cables_that_stay_down(last, shown):
    lines = f"1 node1 systemd Shutting down.\n2 node1 {ENDED}\n3 node2 {DOWN('eth2')}\n90 node1 {BOOTED}\n{last}"
    (incident,) = explain(logs_of(lines)).incidents
    assert any("lost its carrier" in one.text for one in incident.consequences) == shown


def test_repeated_failures_are_counted():
    lines = (f"{at} node1 systemd a.service: Failed with result 'timeout'." for at in range(0, 900, 9))
    assert [one.cause.count for one in explain(logs_of("\n".join(lines))).incidents] == [100]


@pytest.mark.parametrize("journal", ["", f"1 {lock('locked', 'reboot')}\n9 {lock('unlocked', 'reboot')}"])
@pytest.mark.parametrize(
    ("ok", "problems", "end"),
    [
        (True, (), "succeeded with 2 changes"),
        (False, ("no quorum",), "failed: no quorum"),
        (False, (), "was interrupted"),
    ],
)
def test_a_run_appears_once_with_its_operator_and_result(journal, ok, problems, end):
    run = recorded_run("reboot", ok=ok, problems=problems)
    (incident,) = explain(logs_of(journal), runs=[run]).incidents
    assert incident.cause.text == "anna on laptop ran `meshctl reboot`"
    assert [one.text for one in incident.consequences] == [f"The run {end}"]
    assert incident.category == ("action" if ok else "fault")


def test_a_lifecycle_event_names_its_requestor_and_omits_its_context():
    details = {"action": "instance-stopped", "source": "/1.0/instances/web?project=shop", "context": {"a": "hidden"}}
    event = {"timestamp": "", "location": "node2", "metadata": details | {"requestor": {"username": "bo"}}}
    line = journal_line(json.dumps(event))
    assert "hidden" not in line
    assert journal_line(json.dumps(event).replace("stopped", "exec")) == ""
    timeline = explain(logs_of(f"1 {lock('locked', 'reboot')}\n2 node1,node2 meshctl-instances {line}"))
    (incident,) = timeline.of_instance("web").incidents
    assert incident.cause.sentence == "Instance shop/web was stopped on node2 by bo."


def test_an_instance_is_affected_by_the_outage_of_its_host():
    timeline = explain(logs_of(f"1 node1 {ENDED}\n99 node1 {BOOTED}"), locations={"a": "node1", "b": "node2"})
    assert [len(timeline.of_instance(name).incidents) for name in "ab"] == [1, 0]
    assert [len(timeline.starting_at(START + timedelta(seconds=at)).incidents) for at in (50, 100)] == [1, 0]


def test_clocks_that_agree_within_the_error_get_one_offset():
    measured = {"a": (0.4, 0.5), "b": (30.0, 0.01), "c": (30.7, 0.9)}
    logs = align_clocks({name: HostLog(offset=one[0], offset_error=one[1]) for name, one in measured.items()})
    assert [log.offset for log in logs.values()] == [0, 30, 30]


def test_text_from_hosts_stays_text():
    odd = "<i>`<i>`{host}\x1b[2J"
    timeline = explain(logs_of(f"1 {CEPH} Health check failed: {odd} (ODD)") | {"node2": HostLog(gaps=(odd,))})
    html = page(HEALTHY, START, timeline)
    assert (html.count("<i>"), html.count("&lt;i&gt;")) == (0, 4)
    assert "\x1b" not in "".join(timeline_lines(timeline, style=lambda text, _: text, columns=80, evidence=True))


@pytest.mark.parametrize(("run_began", "cause"), [(120, "run"), (0, "host-crash")])
def test_a_fault_that_ended_before_a_run_does_not_explain_its_steps(run_began, cause):
    lines = [
        f"1 node1 {ENDED}",
        f"60 node1 {BOOTED}",
        f"{run_began} {lock('locked', 'reboot').replace('node1', 'node2')}",
    ]
    lines += ["150 node1 systemd Stopping incus.service", f"160 {DEGRADED}"]
    incidents = explain(logs_of("\n".join(lines))).incidents
    for effect in ("Incus on node1 was stopped", "pgs degraded"):
        assert [one.kind for one in incidents if any(effect in e.text for e in one.consequences)] == [cause]


def lifecycle(action, name="db", **details):
    details |= {"action": f"instance-{action}", "source": f"/1.0/instances/{name}"}
    details.setdefault("requestor", {"username": "root"})
    event = {"timestamp": "", "location": "node1", "metadata": details}
    return f"node1 meshctl-instances {journal_line(json.dumps(event))}"


def sentences(timeline):
    return [[entry.text for entry in (one.cause, *one.consequences)] for one in timeline.incidents]


def test_a_deletion_and_a_restore_appear_in_the_timeline_of_the_instance():
    lines = [f"1 {lifecycle('stopped')}", f"2 {lifecycle('deleted')}", f"50 {lock('locked', 'restore-backup')}"]
    lines += [f"60 {lifecycle('created')}", f"70 {lock('unlocked', 'restore-backup')}", f"90 {lifecycle('started')}"]
    assert sentences(explain(logs_of("\n".join(lines))).of_instance("db")) == [
        ["Instance db was stopped on node1 by root"],
        ["Instance db was deleted on node1 by root"],
        ["anna on laptop ran `meshctl restore-backup`", "Instance db was restored from a backup"],
        ["Instance db was started on node1 by root"],
    ]


@pytest.mark.parametrize(
    ("line", "verb"),
    [
        (lifecycle("created"), "created"),
        (lifecycle("restored"), "restored from a snapshot"),
        (lifecycle("renamed", "db-old", context={"old_name": "db"}), "renamed"),
    ],
)
def test_other_changes_of_an_instance_appear_in_its_timeline(line, verb):
    assert sentences(explain(logs_of(f"1 {line}")).of_instance("db")) == [[f"Instance db was {verb} on node1 by root"]]


def test_a_crash_is_a_fault_with_its_cause_and_its_restarts():
    guard, ended = "node1 meshctl-instances instance db", lifecycle("shutdown", requestor=None)
    lines = ["1 node1 kernel Out of memory: Killed process 7 (init)", f"2 {ended}", f"4 {guard} crashed: it was killed"]
    lines += [f"5 {guard} failed to restart: no memory", f"16 {lifecycle('started')}"]
    lines += [f"18 {guard} was restarted after its crash"]
    assert sentences(explain(logs_of("\n".join(lines)))) == [
        [
            "node1 ran out of memory, and the kernel killed init",
            "Instance db crashed on node1: it was killed",
            "Instance db failed to restart: no memory",
            "Instance db was restarted on node1 after its crash",
        ]
    ]


def printed(timeline, *, verbose=False):
    lines = timeline_lines(timeline, style=lambda text, _: text, columns=None, evidence=verbose)
    return [line.partition("  - ")[2] for line in lines if "  - " in line]


def captured_reboot(release, *, ok):
    logs = captured("planned_reboot", release)
    name = next(re.search(r'"run": "(.*?)"', one.message)[1] for one in logs["node1"].records if '"run"' in one.message)
    return explain(logs, runs=[recorded_run("reboot", ok=ok, log=name)])


@pytest.mark.parametrize("release", RELEASES)
def test_a_successful_reboot_has_one_line_for_its_host(release):
    timeline = captured_reboot(release, ok=True)
    # Blocked I/O is never a normal step, and one capture has it.
    unblocked = [line for line in printed(timeline) if "availability" not in line.lower()]
    assert unblocked == ["node3 was shut down.", "The run succeeded with 2 changes."]
    assert len(printed(timeline, verbose=True)) == len(printed(captured_reboot(release, ok=False))) > 10
    assert sum(line.startswith("Instance db") for line in printed(timeline.of_instance("db"))) >= 4


def test_a_successful_run_shows_what_outlasts_it_and_only_the_selected_instance():
    lines = [f"1 {lock('locked', 'reboot')}", f"2 {lifecycle('stopped')}", f"3 {lifecycle('stopped', 'web')}"]
    lines += [f"4 {DEGRADED}", f"9 {lock('unlocked', 'reboot')}"]
    timeline = explain(logs_of("\n".join(lines)), runs=[recorded_run("reboot")])
    everything = printed(timeline)
    assert len(everything) == 4
    assert printed(timeline.of_instance("db")) == [line for line in everything if "web" not in line]


@pytest.mark.parametrize(("lost", "shown"), [("Link DOWN", 0), ("Lost carrier", 0), ("", 2)])
def test_a_bootstrap_may_interrupt_a_cable_that_it_configures(lost, shown):
    """The last case is a cable that stops passing packets while it is in use."""
    change = "node1 frr [A] AdjChg: Nbr 10.50.1.2, NbrIP 192.168.11.2 (default) on eth1:192.168.11.1: {} -> {} (Event)"
    failure = f"node1 systemd-networkd eth1: {lost}" if lost else change.format("Full", "Deleted")
    recovery = "node1 systemd-networkd eth1: Gained carrier" if lost else change.format("Loading", "Full")
    lines = [f"1 {lock('locked', 'bootstrap')}", f"2 {failure}", f"4 {recovery}", f"9 {lock('unlocked', 'bootstrap')}"]
    timeline = explain(logs_of("\n".join(lines)), runs=[recorded_run("bootstrap")])
    assert sum("The cable" in line for line in printed(timeline, verbose=True)) == 2
    assert sum("The cable" in line for line in printed(timeline)) == shown


def test_a_shutdown_has_one_line_for_its_host():
    lines = [f"1 {lock('locked', 'shutdown')}", f"2 {lifecycle('stopped')}", f"3 {lock('unlocked', 'shutdown')}"]
    off = ["5 node1 systemd-logind System is powering down.", f"6 node1 {KILLED.replace('ceph-osd@1', 'incus')}"]
    off += ["7 node1 journal last entry of a boot", "9000 node1 journal first entry of a boot"]
    off += [f"9030 {lifecycle('started')}"]
    assert printed(explain(logs_of("\n".join(lines)))) == ["Instance db was stopped on node1 by root."]
    assert printed(explain(logs_of("\n".join(lines + off)))) == ["node1 was shut down."]


@pytest.mark.parametrize("outcome", ["has its network again on node2", "failed to move to node2: no memory"])
def test_the_move_of_an_instance_that_is_cut_off_is_not_blamed_on_root(outcome):
    lines = [
        "1 node1 meshctl-healing instance db is cut off from its network, and moves to node2",
        f"30 {lifecycle('stopped')}",
        f"31 {lifecycle('migrated')}",
        f"45 node1 meshctl-healing instance db {outcome}",
        f"500 {lifecycle('restarted')}",
    ]
    move, *_, restart = sentences(explain(logs_of("\n".join(lines))))
    assert move[1:3] == ["Instance db was stopped on node1 by root", "Instance db was moved by root"]
    assert restart == ["Instance db was restarted on node1 by root"]
