"""Who may use Incus from elsewhere, and the addresses that they are given."""

import base64
import json
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.contract.trust import Client
from meshctl.errors import RefusedError, UsageError
from meshctl.host.fake import FakeHost
from meshctl.roles.incus import entrance, parse, trust
from meshctl.roles.incus.parse import Server
from meshctl.topology import Topology
from tests.clusters import cluster_of

DATA = Path(__file__).parent / "data"
PLACES = ("172.31.0.11:8443", "172.31.0.12:8443", "172.31.0.13:8443")
TRUSTED = "9ccc60cb4080eb00ccff83fc8969d4b6c00e7c13e18d34fae396675acc217217"
EXTENSIONS = {"6.0.4": [], "7.0.2": ["authorization_client_routing"]}
ADD = "incus config trust add -q"
DELETE = "incus query --wait -X DELETE /1.0"


def data(name: str) -> str:
    return (DATA / name).read_text()


def token(address: str) -> str:
    return base64.b64encode(json.dumps({"secret": "s", "addresses": [address]}).encode()).decode()


def member(name: str, version: str = "7.0.2", **config: str) -> FakeHost:
    """Of a cluster that trusts lap2, where node1 has made tokens for lap3 and laptop."""
    number = name[-1]
    server = {"config": {"core.https_address": f"172.31.0.1{number}:8443", **config}}
    server["environment"] = {"server_name": name, "server_clustered": True, "certificate_fingerprint": "f"}
    server["environment"]["server_version"], server["api_extensions"] = version, EXTENSIONS[version]
    host = FakeHost(name).on("sh -c *INCUS_UI*").on("incus query /1.0", json.dumps(server))
    host.on("incus query /1.0/cluster/members*", data("members.json"))
    host.on("incus query /1.0/certificates*", data("clients.json"))
    host.on("incus query /1.0/operations*", data("tokens.json")).on(
        "incus query /1.0/projects", '["/1.0/projects/shop"]'
    )
    return host.on(f"{ADD} *", token(f"172.31.0.1{number}:8443")).on("incus query --wait *")


def without_first(triangle: Topology) -> tuple[FakeHost, trust.Cluster]:
    """The first host is off."""
    host = member("node2")
    return host, cluster_of(triangle, {"node2": host, "node3": member("node3")})


async def test_a_token_leads_to_all_hosts_and_first_to_the_one_that_knows_it(triangle: Topology) -> None:
    host, cluster = without_first(triangle)
    made = json.loads(base64.b64decode(await trust.invite(Client("mine", ("shop",)), cluster)))
    assert made == {"secret": "s", "addresses": [PLACES[1], PLACES[2], PLACES[0]]}
    assert host.ran == [f"{ADD} --restricted --projects shop mine"]


async def test_a_second_token_for_a_name_makes_the_first_void(triangle: Topology) -> None:
    host = member("node1")
    await trust.invite(Client("laptop"), cluster_of(triangle, {"node1": host, "node2": member("node2")}))
    assert host.ran == [f"{DELETE}/operations/102b7dfe-330b-4dca-bde1-5321ce634bf6", f"{ADD} laptop"]


async def test_the_database_gets_time_for_another_leader(triangle: Topology) -> None:
    host = member("node2")

    def elected() -> None:
        host.on("incus query /1.0/cluster/members*", data("members.json"))

    host.on("incus query /1.0/cluster/members*", status=1, stderr="RAFT cluster is unavailable", then=elected)
    assert await trust.invite(Client("mine"), cluster_of(triangle, {"node2": host}))


@pytest.mark.parametrize(
    ("client", "said"),
    [
        (Client("lap2"), "lap2 already has access with certificate 9ccc60cb4080"),
        (Client("mine", ("nowhere",)), "there is no project nowhere"),
    ],
)
async def test_what_would_not_work_is_refused_before_anything_changes(
    triangle: Topology, client: Client, said: str
) -> None:
    host, cluster = without_first(triangle)
    with pytest.raises(UsageError, match=said):
        await trust.invite(client, cluster)
    with pytest.raises(UsageError, match=said):
        await trust.admit(client, b"certificate", cluster)
    assert host.ran == []


@pytest.mark.parametrize(("version", "needs_bootstrap"), [("6.0.4", True), ("7.0.2", False)])
async def test_a_client_is_invited_despite_the_scriptlet(triangle, version, needs_bootstrap):
    host = member("node1", version, **{"authorization.scriptlet": "x"})
    cluster = cluster_of(triangle, {"node1": host})
    assert await trust.invite(Client("mine"), cluster)
    found = await entrance.entrance(cluster)
    assert (found.administrators_need_bootstrap, found.tenants_need_bootstrap) == (needs_bootstrap, True)


async def test_a_restricted_client_on_an_unpatched_incus_needs_the_accepted_risk(triangle):
    host, tenant = member("node1", "6.0.4"), Client("mine", ("shop",))
    with pytest.raises(RefusedError, match="become root"):
        await trust.invite(tenant, cluster_of(triangle, {"node1": host}))
    assert host.ran == []
    assert await trust.invite(tenant, cluster_of(replace(triangle, accept=("unpatched-incus",)), {"node1": host}))


async def test_there_is_no_token_where_only_the_mesh_is_answered(triangle: Topology) -> None:
    host = member("node1", **{"core.https_address": "10.50.1.1:8443"})
    mesh = replace(triangle, incus=triangle.incus.model_copy(update={"api": "mesh"}))
    with pytest.raises(UsageError, match="only in the mesh"):
        await trust.invite(Client("mine"), cluster_of(mesh, {"node1": host}))
    assert host.ran == []


async def test_a_certificate_is_trusted_once(triangle: Topology) -> None:
    host, cluster = without_first(triangle)
    admitted = await trust.admit(Client("mine", ("shop",)), b"certificate", cluster)
    (request,) = host.ran
    body = json.loads(request.split(" -d ")[1].rpartition(" ")[0])
    assert body == {
        "name": "mine",
        "type": "client",
        "restricted": True,
        "projects": ["shop"],
        "certificate": base64.b64encode(b"certificate").decode(),
    }
    entry = {"name": "mine", "type": "client", "restricted": True, "projects": ["shop"]}
    host.on("incus query /1.0/certificates*", json.dumps([{**entry, "fingerprint": admitted.fingerprint}]))
    assert await trust.admit(Client("mine", ("shop",)), b"certificate", cluster) == admitted
    assert host.ran == [request]


async def test_access_ends_with_certificates_and_tokens(triangle: Topology) -> None:
    host = member("node1")
    cluster = cluster_of(triangle, {"node1": host})
    assert [one.name for one in await trust.list_clients(cluster)] == ["lap2", "lap3", "laptop"]
    assert await trust.revoke("lap2", cluster) == [Client("lap2", None, TRUSTED)]
    assert await trust.revoke("laptop", cluster) == [Client("laptop")]
    assert host.ran == [
        f"{DELETE}/certificates/{TRUSTED}",
        f"{DELETE}/operations/102b7dfe-330b-4dca-bde1-5321ce634bf6",
    ]
    with pytest.raises(UsageError, match="no client is called node1"):
        await trust.revoke("node1", cluster)


@pytest.mark.parametrize(
    ("stated", "address"),
    [
        (":8443", "172.31.0.11:8443"),
        ("198.51.100.1:8443", "198.51.100.1:8443"),
        ("10.50.1.1:8443", None),
        (None, "172.31.0.11:8443"),
    ],
)
def test_where_clients_are_answered(triangle: Topology, stated: str | None, address: str | None) -> None:
    server = Server("node1", True, "f", {"core.https_address": stated or ""})
    found = entrance.from_servers(triangle, {"node1": server} if stated else {}, ["node1"] if stated else [])
    assert (address in found.addresses) is (address is not None)
    assert len(found.addresses) == (3 if address else 2)
    assert found.web == (f"https://{address}/ui/" if stated and address else "")


def test_only_tokens_of_clients_are_listed() -> None:
    assert [(one.client.name, one.member) for one in parse.tokens(json.loads(data("tokens.json")))] == [
        ("lap3", "node1"),
        ("laptop", "node1"),
    ]
    assert parse.tokens(json.loads(data("operations.json"))) == []
    assert parse.tokens([]) == []
