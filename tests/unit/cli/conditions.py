"""Conditions of a cluster for the views of `status`."""

from dataclasses import replace
from pathlib import Path

from meshctl.cli.commands import doctor
from meshctl.condition.gather import Examination
from meshctl.condition.prognosis import prognosis
from meshctl.contract.condition import Condition, Finding, Part, Quorum, State
from meshctl.contract.role import Problem
from meshctl.errors import ConnectError
from meshctl.host.clusterlock import Shown
from meshctl.host.holder import Holder
from meshctl.topology import load

TRIANGLE = load(Path(__file__).parents[3] / "topologies" / "triangle.yaml")
THREE = frozenset({"node1", "node2", "node3"})
NOOUT = Finding("flag-left-behind", "node1", "noout is set", "`ceph osd unset noout`", "ceph osd dump", leftover=True)
OVN = Condition(
    State.HEALTHY,
    "3 of 3 northbound servers, led by node1",
    nodes={name: Part(State.HEALTHY, "northbound leader" if name == "node1" else "") for name in sorted(THREE)},
    quorums=(Quorum("OVN's northbound database", THREE, THREE, "node1"),),
    carries={"node1": ("OVN's northbound leader",)},
)
HEALTHY = Examination(TRIANGLE, {"ovn": OVN}, seconds=0.7)
AWAY = Examination(
    TRIANGLE,
    {
        "ovn": replace(
            OVN,
            state=State.DEGRADED,
            detail="2 of 3 northbound servers, led by node1",
            quorums=(replace(OVN.quorums[0], alive=frozenset({"node1", "node2"})),),
            problems=(
                Problem("node1", "no answer from node3", "an answer", "silence"),
                Problem("node2", "northd is down", "active", "failed", "systemctl status ovn-northd", "Start it."),
            ),
        ),
        "ceph_health": Condition(State.DEGRADED, "HEALTH_WARN", findings=(NOOUT,)),
        "time": Condition(State.DEGRADED, "", nodes={"node1": Part(State.UNKNOWN, "no answer in time")}),
    },
    {"node3": ConnectError("node3", "port 22 of 172.31.0.13 does not answer")},
)
LOCKED = replace(AWAY, locks={"node1": Shown("e", Holder("anna", "laptop7", "now", "run7", "1"))})


def plain(text: str, _colour: str) -> str:
    return text


def report(found: Examination, columns: int | None = None) -> list[str]:
    return list(doctor.lines(found, prognosis(found), style=plain, columns=columns))
