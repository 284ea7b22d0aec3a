"""A service that an earlier release did not install fails no gate, and the gate asks for a bootstrap."""

from dataclasses import replace

import pytest

from meshctl.roles.agent.role import AgentRole
from meshctl.roles.ceph_failover.role import CephFailoverRole
from meshctl.roles.gateway_watch.role import GatewayWatchRole
from meshctl.roles.observer.role import ObserverRole
from meshctl.services.systemd.resident import note_missing
from tests.clusters import cluster_of
from tests.roles import golden


@pytest.mark.parametrize(
    ("role", "unit"),
    [
        (AgentRole, "meshctl-strays.service"),
        (CephFailoverRole, "meshctl-ceph-failover.service"),
        (GatewayWatchRole, "meshctl-gateway-watch.service"),
        (ObserverRole, "meshctl-observer.service"),
    ],
)
async def test_the_gate_passes_with_a_note(role, unit):
    notes = []
    cluster = replace(cluster_of(golden.topology("uplink")), note=notes.append)
    for host in cluster.hosts.values():
        host.on("systemctl show *", f"Id={unit}\nLoadState=not-found\nActiveState=inactive\n").on("sh -c *", "")
    assert await role(cluster.topology).verify(cluster) == []
    assert notes == [f"{unit} is not installed on {', '.join(cluster.hosts)}; run bootstrap to install it"]


def test_only_hosts_without_the_service_are_named():
    notes = []
    cluster = replace(cluster_of(golden.topology("triangle")), note=notes.append)
    note_missing(cluster, "a.service", {"node1": True, "node2": True})
    note_missing(cluster, "b.service", {"node1": True, "node2": False})
    assert notes == ["b.service is not installed on node2; run bootstrap to install it"]
