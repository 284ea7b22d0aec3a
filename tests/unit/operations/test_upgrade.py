"""The order of an upgrade follows from the roles, and steps that have nothing to do change nothing."""

from dataclasses import replace
from functools import partial
from itertools import pairwise

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.contract.upgrade import Daemons, Upgrade
from meshctl.engine.abilities import Provider
from meshctl.engine.discovery import discover
from meshctl.engine.plan import Plan
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.host.fake import FakeHost
from meshctl.operations import upgrade
from meshctl.operations.upgrade import (
    install_action,
    restart_action,
    restart_drained_action,
    restart_steps,
    runbook,
    survey,
)
from meshctl.operations.versions import UpgradeRefusedError
from meshctl.roles.ceph_osd import upgrade as osd_upgrade
from meshctl.topology import Node
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.operations.newer_packages import NEWER, NOTHING, TOLD

TRIANGLE = golden.topology("triangle")
ROLES = [role(TRIANGLE) for role in discover().values()]


def in_order(plan: Plan, *steps: str) -> None:
    for first, second in pairwise(steps):
        assert first in plan.ancestors(second), f"{first} is not before {second}"


def test_each_kind_of_daemon_on_all_hosts_before_the_next() -> None:
    plan = Plan(restart_steps(ROLES, TRIANGLE.nodes, at_once=False))
    in_order(plan, "ovn-controller@node1", "ovn-controller@node3", "OVN's databases@node1", "OVN's databases@node3")
    in_order(plan, "OVN's databases@node3", "ovn-northd@node1", "ovn-northd@node3")
    in_order(plan, "monitors@node1", "monitors@node3", "managers@node1", "managers@node3", "OSDs@node1", "OSDs@node3")
    assert not [step for step in plan.steps if "FRR" in step or "Open vSwitch" in step], "they wait for an empty host"


def test_what_only_new_versions_can_comes_last() -> None:
    in_order(
        Plan(upgrade.finalize_steps(ROLES, TRIANGLE.nodes[0])),
        "finalize ovn@node1",
        "finalize ceph_osd@node1",
        "healthy.verify",
    )


def test_incus_starts_anew_everywhere_at_once() -> None:
    assert [step.id for step in restart_steps(ROLES, TRIANGLE.nodes, at_once=True)] == ["Incus@node1"]


def test_all_gates_pass_before_the_next_host_gets_packages() -> None:
    plan = Plan(upgrade.package_steps(ROLES, TRIANGLE.nodes, {}))
    in_order(plan, "packages@node1", "healthy@node1 with new packages", "packages@node2")


def test_a_host_is_behind_only_if_another_one_already_runs_the_newer_incus() -> None:
    old_code = replace(NOTHING, replaced=frozenset({"incus.service"}))
    assert upgrade.has_missed_upgrade(ROLES, {"node1": NOTHING, "node2": NEWER})
    assert not upgrade.has_missed_upgrade(ROLES, {"node1": old_code, "node2": NEWER})
    assert not upgrade.has_missed_upgrade(ROLES, {"node1": old_code, "node2": NOTHING})
    assert not upgrade.has_missed_upgrade(ROLES, {"node1": NEWER, "node2": NEWER})


async def test_an_untested_incus_is_refused_unless_it_is_allowed_or_already_installed(monkeypatch) -> None:
    untested = replace(NEWER, changes={"incus": replace(NEWER.changes["incus"], new="8.0.0-1")})
    offers = {"node1": untested, "node2": untested}

    async def offered(*_):
        return offers

    monkeypatch.setattr(upgrade, "survey", offered)
    with pytest.raises(UpgradeRefusedError, match=r"incus 8\.0\.0: .* --allow-untested"):
        await upgrade.UpgradeCluster().ask(ROLES, None)
    assert await upgrade.UpgradeCluster(allow_untested=True).ask(ROLES, None) == offers
    offers["node1"] = replace(NOTHING, packages={"incus": replace(NEWER.packages["incus"], version="8.0.0-1")})
    assert await upgrade.UpgradeCluster().ask(ROLES, None) == offers


def test_a_host_that_is_behind_gets_its_packages_without_waiting_for_the_others() -> None:
    plan = Plan(upgrade.package_steps(ROLES, TRIANGLE.nodes, {}, at_once=True))
    assert not plan.ancestors("packages@node3")


def test_the_runbook_has_what_there_is_to_do() -> None:
    offers = {"node1": NEWER, "node2": NEWER, "node3": NOTHING}
    steps = runbook(ROLES, offers)
    assert steps[0].startswith("upgrade packages on node1, node2, one by one")
    assert steps[1].startswith("Incus on node1, node2, at once")
    assert [line.split(" on ")[0] for line in steps[-2:]] == ["FRR", "Open vSwitch"]
    assert runbook(ROLES, dict.fromkeys(offers, NOTHING)) == []
    late = replace(NOTHING, replaced=frozenset({"ceph-mon@node2.service", "ssh.service"}))
    (line,) = runbook(ROLES, {"node1": NOTHING, "node2": late})
    assert line.startswith("monitors on node2, one by one")


@pytest.fixture
def hosts() -> list[FakeHost]:
    return [FakeHost(node.name).on("sh -s*", TOLD) for node in TRIANGLE.nodes]


@pytest.fixture
def cluster(hosts: list[FakeHost]) -> Cluster:
    return cluster_of(TRIANGLE, hosts)


async def test_apt_gets_the_versions_that_were_surveyed(cluster: Cluster, hosts: list[FakeHost]) -> None:
    offers = await survey(ROLES, cluster)
    install = install_action(offers, ["frr", "ovn-host", "nonsense"])
    await install(TRIANGLE.nodes[0], hosts[0], cluster)
    (ran,) = hosts[0].ran
    changing, _, asked = ran.removeprefix("sh -s -- ").partition(" -- ")
    assert "librados2" in changing.split()
    assert asked == "frr=10.3-3+deb13u1+mesh1 ovn-host=25.03.0-1+mesh1"


async def test_half_done_packages_are_ended_without_new_ones(cluster: Cluster, hosts: list[FakeHost]) -> None:
    for offer_, ran in ((NOTHING, []), (replace(NOTHING, unfinished=True), ["sh -s -- --"])):
        await install_action({"node1": offer_}, ["frr"])(TRIANGLE.nodes[0], hosts[0], cluster)
        assert hosts[0].ran == ran


async def test_hosts_that_would_differ_are_refused(cluster: Cluster, hosts: list[FakeHost]) -> None:
    hosts[1].on("sh -s*", TOLD.replace("Inst frr ", "Inst other "))
    with pytest.raises(UpgradeRefusedError, match="hosts would have different versions of frr"):
        await survey(ROLES, cluster)


class Toy(Role):
    """A role whose gate always passes."""

    name = "toy"

    async def verify(self, cluster):
        return []


async def anew(_node: Node, host: Host, _cluster: Cluster) -> None:
    await host.run(["systemctl", "restart", "toy@1.service"], reason="it runs replaced code")


def renewed(host: FakeHost) -> None:
    host.on("sh -s", "ssh.service")


@pytest.mark.parametrize(("together", "ran"), [(False, ["node1"]), (True, ["node1", "node3"])])
async def test_only_who_runs_replaced_code_starts_anew(
    cluster: Cluster, hosts: list[FakeHost], *, together: bool, ran: list[str]
) -> None:
    for host, units in zip(hosts, ("toy@1.service\nssh.service", "ssh.service", "toy@1.service"), strict=True):
        host.on("sh -s", units).on("systemctl restart *", then=partial(renewed, host))
    toys = Daemons("toys", ("toy@*.service",), ("toy",), "restart", anew, together=together)
    restart = restart_action(Provider(Toy(TRIANGLE), Upgrade(packages=(), daemons=())), toys)
    for _run in range(2):
        await restart(TRIANGLE.nodes[0], hosts[0], cluster)
        assert [host.name for host in hosts for _ in host.ran] == ran


async def test_a_restart_before_the_cleanup_does_not_wait_for_an_evacuated_host(cluster, hosts):
    class Evacuated(Toy):
        async def verify(self, _cluster):
            return [Problem("node1", "sees node1 as Evacuated", "", "", final=True)]

    for host in hosts:
        host.on("sh -s", "toy@1.service").on("systemctl restart *", then=partial(renewed, host))
    toys = Daemons("toys", ("toy@*.service",), ("toy",), "restart", anew, together=True)
    provider = Provider(Evacuated(TRIANGLE), Upgrade(packages=(), daemons=()))
    await restart_action(provider, toys, checked=False)(TRIANGLE.nodes[0], hosts[0], cluster)
    assert all(host.ran for host in hosts)
    with pytest.raises(HostError, match="Evacuated"):
        await restart_action(provider, toys)(TRIANGLE.nodes[0], hosts[0], cluster)


async def test_what_carries_the_others_starts_anew_from_the_bottom_up(cluster: Cluster, hosts: list[FakeHost]) -> None:
    hosts[0].on("sh -s", "ovsdb-server.service\nfrr.service\novs-vswitchd.service\nceph-osd@1.service\n")
    hosts[0].on("systemctl restart *")
    await restart_drained_action(ROLES)(TRIANGLE.nodes[0], hosts[0], cluster)
    assert hosts[0].ran == [
        "systemctl restart frr.service",
        "systemctl restart ovs-vswitchd.service ovsdb-server.service",
    ]


@pytest.mark.parametrize(("example", "restarts"), [("triangle", 0), ("colo", 1)])
async def test_osds_wait_for_the_drain_only_if_no_metadata_server_must_follow_them(example, restarts, monkeypatch):
    topology, restarted = golden.topology(example), []
    hosts = [FakeHost(node.name).on("sh -s", "frr.service\nceph-osd@1.service\n") for node in topology.nodes]

    async def restart(_node, host, _cluster):
        restarted.append(host.on("sh -s", "frr.service"))

    osds = replace(osd_upgrade.UPGRADE.daemons[0], restart=restart)
    monkeypatch.setattr(osd_upgrade, "UPGRADE", replace(osd_upgrade.UPGRADE, daemons=(osds,)))
    roles = [role(topology) for role in discover().values()]
    steps = restart_steps(roles, topology.nodes, at_once=False, checked=False)
    await next(step for step in steps if step.id.startswith("OSDs@")).do(cluster_of(topology, hosts))
    assert len(restarted) == restarts
