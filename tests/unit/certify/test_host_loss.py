"""The drill's filter, the evaluation of its reports, and its three outputs."""

from meshctl.certify import writers
from meshctl.certify.facts import HostLoss, Measured
from meshctl.certify.isolation import ruleset
from meshctl.certify.verdicts import Verdict, evaluate_measurements, worst
from meshctl.host.fake import FakeHost
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.certify.measurements import TRIANGLE, reports

REPORTS = """\
10:66:6a:00:00:01 none 0000000a root 1 1 5.00
10:66:6a:00:00:01 none 0000000a root 1 2 9.50
10:66:6a:00:00:01 none 0000000b root 3 3 60.00
10:66:6a:00:00:01 none 0000000b root 3 4 6"""


def test_a_stall_is_measured_within_one_boot_and_an_incomplete_line_is_ignored():
    found = writers.parse_reports(REPORTS)
    assert ([one.number for one in found], writers.longest_stall(found)) == ([1, 2, 3], 4.5)


async def test_a_record_that_another_boot_has_overwritten_is_lost():
    hosts = [FakeHost(node.name).on("incus exec *", "1 0000000a\n2 0000000b\n3 0000000b\n") for node in TRIANGLE.nodes]
    assert await writers.count_lost(cluster_of(TRIANGLE, hosts), hosts[0], writers.parse_reports(REPORTS)) == 1


def test_the_management_nic_stays_open_to_the_controller():
    mesh = golden.topology("witness")
    rules = ruleset(mesh, mesh.node("node1"))
    assert f"ip saddr {mesh.node('node3').management_address} drop" in rules
    assert ('iifname "eth1" drop' in rules, "eth0" in rules) == (True, False)


def test_the_host_answers_no_ping_in_the_lan_so_that_healing_does_not_wait_for_it():
    assert "icmp type echo-request drop" in ruleset(TRIANGLE, TRIANGLE.node("node1"))


def verdict(loss):
    return worst(evaluate_measurements(Measured(TRIANGLE, host_losses=(loss,))))


def test_a_lost_write_fails_and_a_long_stall_warns():
    assert verdict(HostLoss("node1", 4, 20, 500)) is Verdict.PASS
    assert verdict(HostLoss("node1", 27, 20, 500)) is Verdict.WARN
    assert verdict(HostLoss("node1", 4, 20, 500, lost=1)) is Verdict.FAIL
    assert verdict(HostLoss("node1", 4, None, 500, failed="no restart")) is Verdict.FAIL


def test_all_outputs_have_the_three_results_and_no_diagram():
    text, _, html = reports(Measured(TRIANGLE, host_losses=(HostLoss("node1", 4.26, 19.6, 500),)))
    for output in (text, html):
        assert all(part in output for part in ("host losses certified", "waited 4.3 s", "after 20 s", "0 of 500"))
    assert "<svg" not in html, "no cable was measured, so a diagram would show the hosts as unconnected"
