"""The published result of an examination gives the same status page, and the metrics for the alerts."""

import os
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from meshctl.agent import examination
from meshctl.agent.exporter.findings import examined
from meshctl.condition.alerts import examined_alerts
from meshctl.condition.page import page
from meshctl.condition.published import Published
from meshctl.contract.activity import Event, Instance, LastBackup, StorageTrend, Traffic, Usage
from meshctl.contract.condition import Condition, Finding, State
from meshctl.contract.role import Problem
from meshctl.errors import ConnectError
from tests.fakes.system import SimulatedSystem
from tests.unit.cli.conditions import AWAY, HEALTHY, LOCKED

NOW = datetime(2030, 1, 2, 12, tzinfo=UTC)
ACTIVITY = (
    Traffic("node1", "eth1", 0, 2e3, None),
    Instance("node1", "shop", "web", "running"),
    Event(NOW, "", "up"),
    Usage("host", "node1", "memory", 1, 2),
    Usage("cluster", "", "storage", 1, 2),
    StorageTrend(0.01, 7200),
    LastBackup("shop/web", NOW),
)
FROM_A_PACKAGE = Finding("fan-loud", "node2", 'it "hums"\nloudly', "Oil it.")
FAULTY = replace(
    HEALTHY,
    conditions={
        "links": Condition(
            State.DEGRADED,
            "",
            findings=(FROM_A_PACKAGE, FROM_A_PACKAGE, replace(FROM_A_PACKAGE, issue="a-note", advisory=True)),
            problems=(Problem("node1", "the cable loses packets", "", "9 %", advice="Replace it."),),
            dead_cables=frozenset({1}),
            lacks=lambda _lost: "1 GiB is missing",
        )
    },
)


@pytest.mark.parametrize("found", [HEALTHY, AWAY, LOCKED, FAULTY])
def test_the_page_of_the_file_is_the_page_of_the_examination(found):
    found = replace(found, activity=ACTIVITY, unread={"events": "no answer in time"})
    stored = Published.of(found, "node1", NOW).model_dump_json()
    assert Published.model_validate_json(stored).page(found.topology) == page(found, NOW)


def metrics(found, directory):
    system = SimulatedSystem(directory)
    system.path(examination.DIRECTORY).mkdir(parents=True)
    system.path(examination.FILE).write_text(
        Published.of(found, "node1", NOW, None, examined_alerts(found)).model_dump_json()
    )
    os.utime(system.path(examination.FILE), (system.now - 7, system.now - 7))
    return "".join(examined({}, system)).splitlines()


def test_each_fault_is_one_series_and_a_note_is_none(tmp_path):
    age, _, *faults = metrics(FAULTY, tmp_path)
    assert age == "meshctl_examination_age_seconds{} 7.0"
    assert faults == [
        (
            'meshctl_examination_alert{alert="fan-loud",host="node2",issue="fan-loud",'
            r'evidence="it \"hums\" loudly",fix="Oil it."} 1.0'
        ),
        (
            'meshctl_examination_alert{alert="check-failed",host="node1",layer="links",'
            'evidence="the cable loses packets: 9 %",fix="Replace it."} 1.0'
        ),
    ]


def test_many_instances_hide_no_other_fault_and_no_advice_is_cut(tmp_path):
    crashes = [FROM_A_PACKAGE.with_alert("instance-crashed", name=f"shop/{number}") for number in range(80)]
    pause = replace(FROM_A_PACKAGE, fix="Run `rm -r /var/lib/old`. " * 50).with_alert("paused-ceph")
    found = replace(HEALTHY, conditions={"links": Condition(State.DEGRADED, "", findings=(*crashes, pause))})
    _, _, *faults, last = metrics(found, tmp_path)
    assert len(faults) == 50
    assert last.startswith('meshctl_examination_alert{alert="paused-ceph",host="triangle",')
    assert 'fix=""' in last


def test_the_view_of_an_isolated_host_has_no_age(tmp_path):
    others = {name: ConnectError(name, "no route") for name in ("node2", "node3")}
    names = {line.partition("{")[0] for line in metrics(replace(FAULTY, unreachable=others), tmp_path)}
    assert names == {"meshctl_examination_alert"}
