"""The floating address: its files, refusals, health report, maintenance and certificates."""

import base64
import json
from dataclasses import replace

import pytest

from meshctl.contract.condition import State
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import text
from meshctl.pki import issuing
from meshctl.pki.certs import inspect, issued_by
from meshctl.pki.reissuing import with_names
from meshctl.roles.ceph_gateway.role import CephGatewayRole
from meshctl.roles.floating import files, status
from meshctl.roles.floating.role import FloatingRole
from meshctl.roles.incus.floating import CERTIFICATE, KEY, extend_certificate
from meshctl.roles.incus.trust import with_addresses
from meshctl.roles.pki import names
from meshctl.services.floating import UNIT, leave_election
from meshctl.topology.site import Floating
from meshctl.topology.storage import Ceph, GatewaySection
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.floating.floating_clusters import ADDRESS, HELD, ROUTES, TOPOLOGY, cluster_with

WITNESSED = replace(TOPOLOGY, nodes=(*TOPOLOGY.nodes[:2], replace(TOPOLOGY.nodes[2], witness=True)))


async def bootstrap(cluster):
    role = FloatingRole(cluster.topology)
    await role.prepare(cluster)
    await cluster.each(lambda node, host: role.apply(node, host, cluster))


def test_files_are_as_reviewed():
    ipv6 = replace(TOPOLOGY, floating=Floating(address="2001:db8::100"), ceph=Ceph())
    golden.check(__file__, FloatingRole, {"triangle": TOPOLOGY, "ipv6": ipv6})


async def test_a_second_run_accepts_its_own_address_and_an_interrupted_run_continues():
    cluster = cluster_with()
    await bootstrap(cluster)
    host = cluster.leader.on(HELD, "2: eth0").on("perl *", f"{ADDRESS} 02:00:00:00:00:01")
    host.ran.clear()
    await bootstrap(cluster)
    assert host.ran == []
    host.on(f"sh -c * {files.CONFIG}", files.CONFIG)
    await bootstrap(cluster)
    assert host.ran == [f"systemctl restart {UNIT}"]


@pytest.mark.parametrize(
    ("command", "output", "message"),
    [
        (HELD, "2: eth0", "this host already uses"),
        ("perl *", f"{ADDRESS} 02:00:00:00:00:01\n", r"another device \(02:00:00:00:00:01\)"),
        (ROUTES, '[{"dst": "172.31.0.0/16", "dev": "eth0", "gateway": "192.0.2.1"}]', "not a host address"),
        (ROUTES, '[{"dst": "172.31.0.0/24", "dev": "eth7"}]', "not a host address"),
    ],
)
async def test_an_unusable_address_is_refused(command, output, message):
    cluster = cluster_with()
    cluster.leader.on(command, output)
    with pytest.raises(RefusedError, match=message):
        await FloatingRole(TOPOLOGY).foresee(cluster)


async def test_a_witness_gets_neither_the_address_nor_a_gateway():
    cluster, witness = cluster_with(topology=WITNESSED), WITNESSED.nodes[2]
    await bootstrap(cluster)
    assert [name for name, host in cluster.hosts.items() if host.written] == ["node1", "node2"]
    assert not CephGatewayRole(WITNESSED).render(witness)
    assert CephGatewayRole(replace(WITNESSED, ceph=Ceph(gateway=GatewaySection(nodes=["node3"])))).render(witness)


@pytest.mark.parametrize(
    ("holders", "failing", "state", "problems"),
    [
        (["node2"], "nothing", State.HEALTHY, []),
        ([], "nothing", State.BROKEN, [f"no host holds {ADDRESS}"]),
        (["node1", "node2"], "nothing", State.BROKEN, [f"several hosts hold {ADDRESS}"]),
        (["node2"], "mesh *", State.DEGRADED, ["the host is cut off from the mesh"]),
        (["node1"], f"incus {ADDRESS}:8443 3", State.BROKEN, [f"Incus does not answer on {ADDRESS}"]),
    ],
)
async def test_the_gate_and_status_report_faults(holders, failing, state, problems):
    cluster = cluster_with(*holders)
    cluster.leader.on(f"{files.CHECK} {failing}", status=1)
    condition = await status.condition(cluster)
    assert (condition.state, list(condition.carries)) == (state, holders)
    assert [problem.what for problem in await FloatingRole(TOPOLOGY).verify(cluster)] == problems


async def test_a_working_address_is_not_broken_because_its_host_cannot_be_queried():
    cluster = cluster_with()
    cluster.leader.on(HELD, status=1)
    assert (await status.condition(cluster)).state is State.DEGRADED


async def test_maintenance_waits_for_another_holder():
    cluster = cluster_with("node1")
    cluster.leader.slow = 0.001
    with pytest.raises(WaitError):
        await leave_election(TOPOLOGY.nodes[0], cluster.leader, cluster)
    cluster.leader.on(f"systemctl stop {UNIT}", then=lambda: cluster.hosts["node2"].on(HELD, "2: eth0"))
    await leave_election(TOPOLOGY.nodes[0], cluster.leader, cluster)


def test_the_gateways_certificate_must_cover_the_address():
    assert {ADDRESS, "cluster.example.net"} <= set(map(str, names.host_names(TOPOLOGY, TOPOLOGY.nodes[1])))


def test_the_extended_incus_certificate_is_signed_by_the_one_that_clients_have():
    old = issuing.self_signed("node1")
    new = with_names(old, TOPOLOGY.floating.all_names).certificate
    assert issued_by(new, old.certificate)
    assert inspect(new).names == {"node1", ADDRESS, "cluster.example.net"}


async def test_an_incus_certificate_from_the_owners_ca_is_kept():
    key, notes = issuing.new_key(), []
    leaf = issuing.https_leaf(issuing.root(key, "owner"), key, "incus.example.net", [])
    cluster = cluster_of(TOPOLOGY, note=notes.append)
    cluster.leader.files |= {CERTIFICATE: text(leaf.certificate), KEY: text(leaf.key)}
    await extend_certificate(cluster.leader, cluster)
    assert (cluster.leader.ran, [ADDRESS in note for note in notes]) == ([], [True])


def test_a_token_names_the_floating_address_first():
    token = with_addresses(base64.b64encode(b'{"addresses": ["b"]}').decode(), ["floating", "a", "b"], floating=True)
    assert json.loads(base64.b64decode(token))["addresses"] == ["floating", "b", "a"]
