"""Versions, reboots and DNS, from a host's own words."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.contract.condition import State
from meshctl.roles.system.status import SCRIPT, answers, condition_from_reports, incus_notes
from tests.roles import golden
from tests.roles.stand_ins import install_stand_ins

CAPTURED = answers((Path(__file__).parent / "data" / "status.txt").read_text())


def test_captured_output_is_understood() -> None:
    assert CAPTURED.versions["ceph-mon"] == "18.2.7+ds-1+deb13u1"
    assert (CAPTURED.up, CAPTURED.pending, CAPTURED.stalls) == (2035.0, "", False)
    found = condition_from_reports({"node1": CAPTURED, "node2": CAPTURED}, {})
    assert found.state is State.HEALTHY
    versions = "FRR 10.3, OVN 25.03.0, OVS 3.5.0, Ceph 18.2.7, Incus 6.0.4"
    assert found.detail == f"{versions}; updates are available for FRR, Ceph: run `meshctl upgrade`"
    assert condition_from_reports({"node1": replace(CAPTURED, updates={})}, {}).detail == versions
    assert found.nodes["node1"].detail == "up 34 min"


@pytest.mark.parametrize(
    ("look", "why"),
    [
        (
            replace(CAPTURED, kernel="6.12.9-amd64", kernels=frozenset({"6.12.9-amd64", "6.12.48-amd64"})),
            "kernel 6.12.48-amd64 is installed, but 6.12.9-amd64 is running",
        ),
        (replace(CAPTURED, kernels=frozenset({"6.12.48-amd64"})), ""),  # a container: the kernel isn't its own
        (replace(CAPTURED, required=("linux-base",)), "requested by linux-base"),
        (replace(CAPTURED, replaced=("ceph-mon", "sshd")), "outdated libraries are in use by ceph-mon, sshd"),
    ],
)
def test_pending_reboots_are_no_fault(look: object, why: str) -> None:
    assert isinstance(look, type(CAPTURED))
    assert look.pending == why
    found = condition_from_reports({"node1": look, "node2": CAPTURED}, {})
    assert found.state is State.HEALTHY
    assert ("reboot due: node1" in found.detail) is bool(why)


def test_mixed_versions_are_shown_on_each_host() -> None:
    older = replace(CAPTURED, versions={**CAPTURED.versions, "incus": "6.0.3-1"})
    found = condition_from_reports({"node1": CAPTURED, "node2": older, "node3": CAPTURED}, {})
    assert found.state is State.DEGRADED
    assert "Incus 6.0.4/6.0.3" in found.detail
    assert found.nodes["node2"].detail == "up 34 min, Incus 6.0.3"


def test_dns_that_stalls() -> None:
    slow = replace(CAPTURED, stalls=True, servers=("192.0.2.1",))
    (finding,) = condition_from_reports({"node1": CAPTURED, "node2": slow}, {}).findings
    assert (finding.issue, finding.host) == ("dns-stalls", "node2")
    assert "192.0.2.1" in finding.evidence


@pytest.mark.parametrize(("slow_lookups", "stalls"), [(0, False), (1, False), (2, True)])
def test_one_lost_datagram_is_no_slow_name_server(tmp_path, slow_lookups, stalls):
    calls = tmp_path / "calls"
    getent = f'echo >>{calls}\n[ "$(wc -l <{calls})" -le {slow_lookups} ] && exit 124\nexit 2'
    environment = install_stand_ins(tmp_path, {"getent": getent}) | {"MESHCTL_SLOW": "30"}
    done = subprocess.run(["sh", "-s"], input=SCRIPT, env=environment, capture_output=True, check=True)
    assert answers(done.stdout.decode()).stalls is stalls


def test_a_nic_that_has_hung_is_a_note(tmp_path):
    line = "[ 8123.4] e1000e 0000:00:1f.6 eno1: Detected Hardware Unit Hang:"
    path = install_stand_ins(tmp_path, {"dmesg": f"echo '{line}'; echo '{line}'"})
    output = subprocess.run(["sh", "-s"], input=SCRIPT, env=path, capture_output=True, check=True).stdout.decode()
    found = condition_from_reports({"node1": replace(CAPTURED, hung_nics=answers(output).hung_nics)}, {})
    (note,) = found.findings
    assert (found.state, note.issue, "ethtool -K eno1" in note.fix) == (State.HEALTHY, "nic-hangs", True)


def test_debians_incus_6_gets_a_note_with_the_way_to_incus_7() -> None:
    upgraded = replace(CAPTURED, versions={"incus": "7.0.2-4~bpo13+1"})
    reports = {"node1": CAPTURED, "node2": upgraded, "node3": replace(CAPTURED, versions={})}
    (note,) = incus_notes(golden.topology("triangle"), reports)
    assert (note.host, note.advisory) == ("node1", True)
    assert "triangle.yaml --backports`" in note.fix
