"""Status of a cluster that loses one host, then its quorums: it says so and never hangs."""

import signal
import subprocess
import sys
import time

import pytest

from tests.lab.advice import layer, status, wait_for_status
from tests.lab.conftest import ROOT, Lab
from tests.lab.diagnosis.late_answers import check_late_answers

pytestmark = pytest.mark.lab

LONGEST = 60.0
"""Seconds that the default timeout of 5 may turn into on a busy machine; without a quorum `ceph` alone takes 300."""


def test_a_healthy_cluster(cluster: Lab) -> None:
    report = wait_for_status(cluster)
    assert {part["state"] for part in report["layers"].values()} == {"healthy"}
    assert layer(report, "links") == "healthy: 3 of 3 cables carry their MTU"
    assert layer(report, "frr") == "healthy: 6 of 6 adjacencies Full"
    assert "3 of 3 northbound servers" in layer(report, "ovn")
    assert "3 of 3 monitors in quorum" in layer(report, "ceph_mon")
    assert "; 3 of 3 OSDs up" in layer(report, "ceph_health")  # a busy machine leaves warnings of what was
    assert "3 of 3 members online" in layer(report, "incus")
    assert "a synced write takes" in layer(report, "observer")
    assert all(node["reachable"] and len(node["layers"]) == 13 for node in report["nodes"].values())
    assert report["lock"] == report["issues"] == []


@pytest.mark.long
def test_late_answers_make_no_line_false(cluster: Lab) -> None:
    wait_for_status(cluster)
    check_late_answers(cluster, examples=50)


def test_the_page_has_what_goes_on(cluster: Lab, tmp_path) -> None:
    cluster.ssh("node1", "incus create -q --empty shown -s local --target node2 </dev/null")
    try:
        cluster.ssh("node3", "systemd-run -q --wait --unit=nightly false; systemctl reset-failed nightly")
        status(cluster, "--timeout=60", "--html", str(tmp_path / "page.html"))
    finally:
        cluster.ssh("node1", "incus delete shown")
    html = (tmp_path / "page.html").read_text()
    assert html.count("bit/s") == 3
    assert "<td>node2</td>" in html.partition('<tr data-name="shown">')[2].partition("</tr>")[0]
    assert "Could not read" not in html
    for event in ("booted", "nightly.service failed (exit-code)", "ran <code>meshctl bootstrap</code>"):
        assert event in html


def test_watching(cluster: Lab) -> None:
    options = ["--output", "json", "status", cluster.topology, "--watch", "--every", "0.5", "--timeout=60"]
    # Under a runner in the background SIGINT is ignored, and children inherit that.
    argv = ["env", "--default-signal=INT", sys.executable, "-m", "meshctl", f"--lab={cluster.name}", *options]
    watch = subprocess.Popen(argv, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    try:
        assert watch.stdout
        seen = 0
        for line in watch.stdout:
            seen += line == "}\n"
            if seen == 2:
                break
        watch.send_signal(signal.SIGINT)
        assert watch.wait(90) in {0, 4}
    finally:
        watch.kill()
        watch.communicate()


@pytest.mark.long
def test_an_incus_that_exits_at_every_start_is_a_fault_and_not_late(cluster: Lab) -> None:
    wait_for_status(cluster)
    drop_in = "/run/systemd/system/incus.service.d/exits.conf"
    undo = f"rm -f {drop_in}; systemctl daemon-reload"
    cluster.ssh("node2", f"systemd-run -q --on-active=600 sh -c '{undo}'")
    try:
        cluster.ssh(
            "node2",
            f"printf '[Service]\\nExecStart=\\nExecStart=/bin/false\\n' | install -D -m 644 /dev/stdin {drop_in} && "
            "systemctl daemon-reload && systemctl kill --kill-whom=main --signal=KILL incus",
        )
        report = wait_for_status(cluster, lambda report: "2 of 3 members online" in layer(report, "incus"))
        assert report["verdict"] == "degraded"
        assert report["nodes"]["node2"]["layers"]["incus"] == {"state": "broken", "detail": "Incus has exited"}
        assert "late-host" not in str(report["issues"])
    finally:
        cluster.ssh("node2", undo)
    wait_for_status(cluster)


@pytest.mark.long
def test_a_host_that_is_off_and_then_no_quorum(cluster: Lab) -> None:
    wait_for_status(cluster)
    cluster.ok("lab", "power-off", cluster.topology, "node3")
    try:
        # On a busy machine OVN may still be electing when the monitors are done, and until then it is broken.
        report = wait_for_status(
            cluster,
            lambda report: report["state"] == "degraded" and "2 of 3 monitors in quorum" in layer(report, "ceph_mon"),
        )
        assert report["nodes"]["node3"]["reachable"] is False
        assert "172.31.0.13" in report["nodes"]["node3"]["error"]
        assert "1 of 3 cables" in layer(report, "links")
        metrics = cluster.ok("metrics", cluster.topology, "--timeout", "15").splitlines()
        assert 'meshctl_host_up{cluster="triangle",host="node3"} 0' in metrics
        assert [line[-1] for line in metrics if line.startswith("meshctl_cable_up")] == ["1", "0", "0"]
        cluster.ssh("node2", "systemctl stop ceph-mon@node2 ovn-ovsdb-server-nb ovn-ovsdb-server-sb")
        began = time.monotonic()
        status(cluster)
        assert time.monotonic() - began < LONGEST
        report = wait_for_status(cluster, lambda report: "0 of 3 monitors in quorum" in layer(report, "ceph_mon"))
        assert report["state"] == "broken"
        assert layer(report, "ceph_health") == "broken: no reachable monitor has a quorum"
        assert layer(report, "ovn").startswith(
            "broken: 0 of 3 northbound servers, no leader; 0 of 3 southbound servers, no leader"
        )
    finally:
        cluster.ssh("node2", "systemctl start ovn-ovsdb-server-nb ovn-ovsdb-server-sb ovn-northd ceph-mon@node2")
        cluster.ok("lab", "power-on", cluster.topology, "node3")
    wait_for_status(cluster)
