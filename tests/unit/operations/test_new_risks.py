"""A risk is refused when it is new, and never when the cluster already has it."""

from pathlib import Path

import pytest

from meshctl.host.fake import FakeHost
from meshctl.operations import new_risks
from meshctl.services.apt import distributions
from meshctl.services.apt.incus_series import Installation, unpatched_refusals
from meshctl.topology import loads, warnings_of
from tests.clusters import cluster_of

TRIANGLE = (Path(__file__).parents[3] / "topologies/triangle.yaml").read_text()
TWO_COPIES = "ceph: {replicas: 2}\n"
SCRATCH_POOL = "ceph: {replicas: 2, pools: {scratch: {replicas: 1}}}\n"
TRIXIE, BOOKWORM = distributions.find("debian", "13"), distributions.find("debian", "12")


def topology(more=""):
    return loads(TRIANGLE + more, Path("my.yaml"))


def added(new, *applied):
    return [risk.name for risk in new_risks.added_risks(topology(new), [topology(old) for old in applied])]


def test_every_risk_of_a_new_cluster_is_new():
    assert added(SCRATCH_POOL) == ["single-copy", "writes-on-one-copy"]


def test_only_the_risk_of_a_new_entry_is_new():
    assert added(SCRATCH_POOL, TWO_COPIES) == ["single-copy"]
    assert added(SCRATCH_POOL.replace("scratch", "other"), SCRATCH_POOL) == ["single-copy"]


def test_a_risk_is_not_new_if_the_owner_stops_accepting_it():
    assert added(TWO_COPIES, f"{TWO_COPIES}accept: [writes-on-one-copy]\n") == []


def test_accepting_one_risk_accepts_no_other():
    assert added(f"{SCRATCH_POOL}accept: [single-copy]\n") == ["writes-on-one-copy"]


def test_validate_names_a_risk_until_it_is_accepted():
    (found,) = warnings_of(TRIANGLE + TWO_COPIES, Path("my.yaml"))
    assert (found.rule, "`accept`" in found.message) == ("writes-on-one-copy", True)
    assert warnings_of(f"{TRIANGLE}{TWO_COPIES}accept: [writes-on-one-copy]\n", Path("my.yaml")) == []


def hosts_without_ceph(*, are_members):
    hosts = [FakeHost(f"node{number}") for number in (1, 2, 3)]
    for host in hosts:
        host.on("*/ceph-ask *", status=127).on("test -e /var/lib/incus/cluster.crt", status=0 if are_members else 1)
    return hosts


async def test_new_hosts_are_refused_with_both_ways_out():
    (refusal,) = await new_risks.refusals(cluster_of(topology(TWO_COPIES), hosts_without_ceph(are_members=False)))
    assert "set `replicas` to 3" in refusal.message
    assert "add `writes-on-one-copy` to the list `accept` in my.yaml" in refusal.advice


async def test_a_cluster_whose_ceph_is_down_can_be_repaired():
    assert await new_risks.refusals(cluster_of(topology(TWO_COPIES), hosts_without_ceph(are_members=True))) == []


@pytest.mark.parametrize(
    ("more", "host", "advice"),
    [
        ("", Installation(TRIXIE, "6.0", is_member=False), "If you need none of the hosts' instances"),
        ("incus_series: 6.0\n", Installation(TRIXIE, "", is_member=False), "Delete `incus_series` from my.yaml."),
        ("", Installation(BOOKWORM, "", is_member=False), "Install Debian 13 on the hosts."),
    ],
)
def test_a_new_cluster_gets_no_unpatched_incus_unless_that_is_accepted(more, host, advice):
    (refusal,) = unpatched_refusals(topology(more), {"node1": host})
    assert refusal.advice.startswith(advice)
    assert list(unpatched_refusals(topology(f"{more}accept: [unpatched-incus]\n"), {"node1": host})) == []


@pytest.mark.parametrize(
    "hosts",
    [
        [Installation(TRIXIE, "", is_member=False)],
        [Installation(TRIXIE, "6.0", is_member=True), Installation(TRIXIE, "6.0", is_member=False)],
    ],
)
def test_bare_hosts_and_an_existing_cluster_need_no_acceptance(hosts):
    assert list(unpatched_refusals(topology(), {f"node{n}": host for n, host in enumerate(hosts, 1)})) == []
