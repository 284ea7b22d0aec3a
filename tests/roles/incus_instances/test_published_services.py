"""Load balancers name their guests and get their health checks after them. Guests share anycast addresses."""

import json

import pytest

from meshctl.host.fake import FakeHost
from meshctl.roles.incus_instances import definition, health_checks
from meshctl.roles.incus_network import definitions, wanted
from meshctl.topology import loads
from meshctl.topology.errors import TopologyError
from meshctl.topology.instances import entries
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.topology.lint_cases import UPLINK, with_balancer

SOURCE = golden.TOPOLOGIES / "triangle.yaml"
WEB = "web: {networks: {eth0: {network: shop, address: 10.20.1.7}}}"
CHECKED = "{ports: ['tcp 80 -> web,10.20.1.8'], config: {healthcheck: true}}"


def test_a_backend_may_be_the_name_of_a_guest():
    (balancer,) = definitions.child_entries(loads(with_balancer(CHECKED, WEB), SOURCE))
    assert {one["target_address"] for one in balancer.fields["backends"]} == {"10.20.1.7", "10.20.1.8"}


def test_a_guest_without_a_fixed_address_is_no_backend():
    with pytest.raises(TopologyError, match="web has no fixed address in shop; set `address`"):
        loads(with_balancer(CHECKED, "web: {networks: {eth0: shop}}"), SOURCE)


@pytest.mark.parametrize(
    ("state", "ports", "changes", "waits"),
    [("false", "10.20.1.7 10.20.1.8", 1, 0), ("false", "10.20.1.7 10.20.1.80", 0, 1), ("true", "", 0, 0)],
)
async def test_the_health_check_is_turned_on_when_each_backend_has_a_port(state, ports, changes, waits):
    host, notes = FakeHost("node1").on("incus network load-balancer set *").on("ovn-nbctl *", ports), []
    host.on("*load-balancers/203.0.113.60*", json.dumps({"config": {"healthcheck": state}}))
    await health_checks.turn_on(host, cluster_of(loads(with_balancer(CHECKED, WEB), SOURCE), [host], note=notes.append))
    assert sum("set shop 203.0.113.60 healthcheck=true" in line for line in host.ran) == changes
    assert sum("no running instance has 10.20.1.8;" in note for note in notes) == waits


def with_anycast(*networks):
    nics = ({"eth0": {"network": network, "anycast": ["198.51.100.53"]}} for network in networks)
    instances = {f"dns{number}": {"networks": nic} for number, nic in enumerate(nics)}
    section = {"networks": {"other": {"address": "10.20.1.1/24"}}, "instances": instances}
    return loads(f"{UPLINK}incus: {json.dumps(section)}", SOURCE)


def test_an_anycast_address_is_routed_to_its_guests_and_allowed_on_the_uplink():
    topology = with_anycast("overlay", "other")
    settings = [definition.wanted_settings(topology, entry) for entry in entries(topology.incus.instances)]
    assert [one["eth0:ipv4.routes.external"] for one in settings] == ["198.51.100.53/32"] * 2
    assert wanted.uplink(topology).config.items() >= {("ipv4.routes.anycast", "true"), ("ovn.ingress_mode", "routed")}


def test_two_guests_of_one_network_cannot_share_an_anycast_address():
    with pytest.raises(TopologyError, match="give each instance its own OVN network"):
        with_anycast("other", "other")
