"""A single host is rebooted and upgraded with its instances stopped."""

from dataclasses import replace

from meshctl.engine.discovery import roles_of
from meshctl.host.fake import FakeHost
from meshctl.operations import single_host, upgrade
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.operations.newer_packages import NEWER
from tests.unit.operations.sessions import ids, session

SINGLE = golden.topology("homelab-single")
ROLES = roles_of(SINGLE)


def test_the_instances_stop_before_the_reboot_and_are_awaited_after_it():
    steps = ids(single_host.reboot_steps(session(cluster_of(SINGLE, [FakeHost("node1")])), SINGLE.nodes[0]))
    names = ("startable", "instances.shutdown", "reboot", "healthy", "instances.start")
    assert steps == [f"{name}@node1" for name in names]


def test_only_incus_restarts_without_a_reboot():
    assert upgrade.restart_steps(ROLES, SINGLE.nodes, at_once=False) == []
    assert ids(upgrade.restart_steps(ROLES, SINGLE.nodes, at_once=True)) == ["Incus@node1"]
    offer = replace(NEWER, changes={}, replaced=frozenset({"ceph-osd@0.service"}))
    assert upgrade.runbook(ROLES, {"node1": offer}) == ["OSDs on node1: the host is rebooted"]
