"""What `status` and `doctor` print, from made-up examinations."""

import re
from dataclasses import replace

import pytest

from meshctl.cli.commands import doctor, status
from meshctl.cli.view.summary import EFFECTS
from meshctl.cli.view.wrapping import hanging
from meshctl.condition.gather import Examination
from meshctl.condition.prognosis import prognosis
from meshctl.contract.condition import TOO_SLOW, Condition, Finding, Part, State, no_answer
from meshctl.contract.role import Problem
from tests.roles import golden
from tests.unit.cli.conditions import AWAY, HEALTHY, LOCKED, OVN, THREE, TRIANGLE, plain, report
from tests.unit.cli.schemas import check, check_fields

BLIND = Condition(State.UNKNOWN, TOO_SLOW, unknown=TOO_SLOW)


def screen(found: Examination, columns: int | None = None) -> list[str]:
    return list(status.lines(found, style=plain, columns=columns, doctor="meshctl doctor t.yaml"))


def test_a_healthy_cluster_on_a_screen() -> None:
    assert screen(HEALTHY) == [
        "triangle is healthy  3 of 3 hosts answer",
        "  OVN  healthy   3 of 3 northbound servers, led by node1",
        "  node1  northbound leader",
        "  node2",
        "  node3",
    ]


def test_hosts_away_and_leftovers_are_on_the_screen() -> None:
    assert screen(AWAY) == [
        "triangle is degraded  2 of 3 hosts answer",
        "  OVN     degraded  2 of 3 northbound servers, led by node1 (node3 not seen)",
        "  Ceph    degraded  HEALTH_WARN (see flag-left-behind below)",
        "  Clocks  degraded",
        "  node1  northbound leader · no answer in time: Clocks",
        "  node2",
        "  node3  unreachable: port 22 of 172.31.0.13 does not answer",
        "  flag-left-behind: node1: noout is set",
        "  late-host: node1: no answer in time about Clocks",
        "  What to do: meshctl doctor t.yaml",
    ]


def test_what_a_run_has_set_is_under_way() -> None:
    lines = screen(LOCKED)
    assert any(line.startswith("  lock: anna on laptop7") and line.endswith("(node1)") for line in lines)
    assert "  under way: node1: noout is set" in lines
    assert not any("flag-left-behind" in line for line in lines)


@pytest.mark.parametrize("columns", [60, 80, 200])
def test_no_line_is_wider_than_the_terminal(columns: int) -> None:
    wide = replace(AWAY, conditions={**AWAY.conditions, "frr": Condition(State.DEGRADED, "many words " * 40)})
    for line in (*screen(wide, columns), *report(wide, columns)):
        assert len(line) <= columns or re.fullmatch(r" *`[^`]*`\S?", line), line  # A command is never broken.


def test_wrapped_lines_hang() -> None:
    assert list(hanging("  a  ", "one two three four five six seven", 30)) == [
        "  a  one two three four five",
        "     six seven",
    ]


def test_a_doctor_s_report() -> None:
    assert report(HEALTHY) == [
        "triangle is healthy",
        "",
        "The cluster survives the loss of any one host.",
        "  node1 carries OVN's northbound leader",
        "It survives the loss of any one cable.",
    ]
    replace_it = f"meshctl replace {AWAY.topology.source} node3"
    assert report(AWAY) == [
        "triangle is degraded",
        "  node3 is down: port 22 of 172.31.0.13 does not answer",
        f"    fix: Switch the host on, or check its management network. If it is permanently lost: `{replace_it}`",
        "",
        "flag-left-behind on node1",
        "  seen:     noout is set",
        "  shown by: ceph osd dump",
        "  fix:      `ceph osd unset noout`",
        "",
        "late-host on node1",
        "  seen:     no answer in time about Clocks",
        "  shown by: uptime",
        (
            f"  fix:      Run `meshctl doctor {AWAY.topology.source} --timeout 30` to wait longer. "
            "If node1 is late then too, a daemon or a disk hangs. Read `journalctl -p warning -e` on that host."
        ),
        "",
        "OVN on node2: northd is down",
        "  expected: active",
        "  seen:     failed",
        "  command:  systemctl status ovn-northd",
        "  advice:   Start it.",
        "",
        "The cluster has no host to spare.",
        "  node1 is needed:",
        "    OVN's northbound database: 1 of 3 voters would be left, 2 are needed",
        "  node2 is needed:",
        "    late replies: fault tolerance is unknown, because node1 answered too slowly",
        "  the cable node1:eth1 <-> node2:eth2 is needed:",
        "    the mesh: it would be partitioned: node1 | node2",
    ]


def test_doctor_tells_effects_in_short() -> None:
    ill = {
        layer: Condition(State.DEGRADED, "", problems=(Problem("node2", what, "health", "none"),))
        for layer, what in (("frr", "no route"), ("ovn", "no leader"), ("smoke", "no instance"))
    }
    assert report(Examination(TRIANGLE, ill))[2:9] == [
        "Routing on node2: no route",
        "  expected: health",
        "  seen:     none",
        "",
        EFFECTS,
        "  OVN on node2: no leader",
        "  Incus on node2: no instance",
    ]


@pytest.mark.parametrize("found", [HEALTHY, AWAY, LOCKED])
def test_json_is_what_its_schema_says(found: Examination) -> None:
    told = check_fields("status", status.as_json(found))
    assert told["nodes"]["node3"]["reachable"] is not bool(found.unreachable)
    told = check_fields("doctor", doctor.as_json(found, prognosis(found)))
    assert told["margin"]["hosts"] == int(not found.unreachable)


def test_the_schema_of_doctor_has_the_margin_of_a_switch() -> None:
    found = replace(HEALTHY, topology=golden.topology("switched"))
    told = check_fields("doctor", doctor.as_json(found, prognosis(HEALTHY)))
    assert told["margin"]["switch"]["may_fail"] is False


@pytest.mark.parametrize("command", ["status", "doctor"])
def test_a_cluster_that_is_all_away_is_broken_and_no_error(
    command: str, capsys: pytest.CaptureFixture[str], run_unreachable
) -> None:
    assert run_unreachable(command, "--output", "json") == 4
    captured = capsys.readouterr()
    assert captured.err == ""
    told = check(captured.out, f"meshctl/{command}/1")
    assert told["state"] == "broken"
    said = told["nodes"]["node1"]["error"] if command == "status" else told["unreachable"][0]["what"]
    assert said == "port 1 of 127.0.0.11 can't be reached: Connection refused"


def test_late_answers_are_unknown_and_not_broken():
    late = dict.fromkeys(sorted(THREE), Part(State.UNKNOWN, TOO_SLOW))
    found = Examination(TRIANGLE, {"ovn": OVN, "frr": no_answer(late)})
    assert screen(found)[0] == "the state of triangle is unknown  3 of 3 hosts answer"
    assert "  Routing  unknown   no answer in time" in screen(found)
    assert report(found)[0] == "the state of triangle is unknown"
    assert report(replace(found, conditions={"frr": BLIND}))[-1] == "The cluster has an unknown failure margin."
    told = check_fields("status", status.as_json(found))
    assert (told["state"], told["verdict"], told["timed_out"]) == ("broken", "unknown", ["frr"])


def test_late_answers_beside_a_lost_host_are_unknown_too():
    parts = {"node1": Part(State.UNKNOWN, TOO_SLOW), "node3": Part(State.BROKEN, "host unreachable")}
    lines = report(Examination(TRIANGLE, {"links": no_answer(parts)}, AWAY.unreachable))
    assert lines[0] == "the state of triangle is unknown"
    assert not any("broken" in line for line in lines)


def test_an_answer_that_shows_a_fault_outweighs_late_ones():
    parts = {"node1": Part(State.UNKNOWN, TOO_SLOW), "node2": Part(State.BROKEN, "no quorum")}
    found = Examination(
        TRIANGLE, {"frr": no_answer({"node1": parts["node1"]}), "ovn": Condition(State.BROKEN, "", parts)}
    )
    assert (found.headline, found.timed_out) == ("triangle is broken", ("frr",))


def test_the_headings_of_doctor_wrap_between_words():
    long = Condition(State.DEGRADED, "", problems=(Problem("node1", "many words " * 12, "", ""),))
    assert max(map(len, report(Examination(TRIANGLE, {"ovn": OVN, "frr": long}), 60))) <= 60


def test_doctor_omits_the_command_of_a_finding_that_has_none() -> None:
    layer = Condition(State.HEALTHY, "", findings=(Finding("instance-restart", "node1", "waits", "Restart it."),))
    lines = report(replace(AWAY, conditions={"incus_instances": layer}))
    assert lines[lines.index("  seen:     waits") + 1] == "  fix:      Restart it."


def test_the_five_layers_come_first_and_each_shows_its_worst_role_first() -> None:
    found = Examination(
        TRIANGLE,
        {
            "links": Condition(State.HEALTHY, "3 cables"),
            "time": Condition(State.HEALTHY, "the clocks agree"),
            "ceph_mon": Condition(State.HEALTHY, "3 monitors"),
            "ceph_health": Condition(State.DEGRADED, "HEALTH_WARN"),
        },
    )
    assert screen(found)[1:5] == [
        "  Links   healthy   3 cables",
        "  Ceph    degraded  HEALTH_WARN",
        "                    3 monitors",
        "  Clocks  healthy   the clocks agree",
    ]


def test_doctor_tells_a_needed_cable_from_the_others_and_ends_with_the_notes() -> None:
    note = Finding("worn-disk", "node1", "worn", "Watch it.", advisory=True)
    links = Condition(State.DEGRADED, "", findings=(note,), dead_cables=frozenset({0}))
    lines = report(Examination(TRIANGLE, {"ovn": OVN, "links": links}))
    assert "The cluster survives the loss of node1 or node2, but needs node3." in lines
    assert sum(line.startswith("  the cable ") for line in lines) == 2
    assert not any(line.startswith("It survives") for line in lines)
    assert lines[-3] == "note: worn-disk on node1"
