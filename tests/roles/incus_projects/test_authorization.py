"""Incus asks the scriptlet, its clients keep their rights, and neither a rollback nor its removal locks anybody out."""

from dataclasses import replace

import pytest

from meshctl.errors import HostError, RefusedError
from meshctl.roles.incus_projects import access
from meshctl.roles.incus_projects.access import Rights
from meshctl.roles.incus_projects.authorization import ADMINISTRATORS_ROUTE, ROUTES, SETTING
from meshctl.roles.incus_projects.role import IncusProjectsRole
from tests.clusters import cluster_of
from tests.fakes.incus_tenancy import Tenancy
from tests.roles.incus_projects.tenants import apply, topology

OIDC = {"issuer": "https://login.example.net", "client": "incus"}
USERS = {"bob": {"view": ["shop"]}}
OWN_SCRIPTLET = "def authorize(details, object, entitlement):\n  return True\n"


def trusted(name, *projects, kind="client"):
    return {"name": name, "type": kind, "restricted": bool(projects), "projects": list(projects), "description": ""}


def accepted(**incus):
    return replace(topology(**incus), accept=("unpatched-incus",))


async def problems(mesh, host):
    cluster = cluster_of(mesh, {node.name: host for node in mesh.nodes})
    return [one.what for one in await IncusProjectsRole(mesh).verify(cluster)]


@pytest.fixture(params=["6.0.4", "7.0.2"])
def host(request):
    """Return an Incus that trusts an administrator's certificate."""
    return Tenancy(certificates={"f00": trusted("ops")}, version=request.param)


async def test_a_project_hides_other_clients_from_its_tenant_by_default(host):
    mesh = accepted()
    await apply(mesh, host)
    alice = mesh.incus.certificates["alice"].fingerprint
    assert host.allows("tls", alice, "instance:shop/web", "can_exec")
    assert host.allows("tls", alice, "network:default/overlay")
    assert not host.allows("tls", alice, "network:default/other")
    assert not host.allows("tls", alice, "certificate:f00")


async def test_users_have_only_their_listed_rights_by_default(host):
    await apply(accepted(oidc=OIDC, users=USERS), host)
    assert host.config["oidc.issuer"] == OIDC["issuer"]
    assert host.allows("oidc", "bob", "instance:shop/web")
    assert not host.allows("oidc", "bob", "instance:shop/web", "can_exec")
    assert not host.allows("oidc", "mallory", "server:incus")
    assert not host.allows("oidc", "f00", "server:incus", "can_edit"), "a user is not the certificate of that name"


async def test_certificates_that_were_added_by_hand_keep_their_rights(host):
    host.projects["lab"] = {"config": {}, "description": ""}
    host.certificates |= {"b0b": trusted("bob", "lab"), "9a9": trusted("grafana", "lab", kind="metrics")}
    await apply(accepted(), host)
    assert host.allows("tls", "f00", "server:incus", "can_edit")
    assert host.allows("tls", "b0b", "instance:lab/web", "can_exec")
    assert host.allows("tls", "b0b", "image:default/debian")
    assert not host.allows("tls", "b0b", "instance:shop/web")
    assert host.allows("tls", "9a9", "server:incus", "can_view_metrics")
    assert host.allows("tls", "9a9", "instance:lab/web")


async def test_on_incus_7_adding_or_restricting_an_administrator_needs_no_bootstrap():
    host = Tenancy(certificates={"f00": trusted("ops")})
    await apply(topology(), host)
    host.certificates["1a9"] = trusted("laptop")
    assert host.allows("tls", "1a9", "server:incus", "can_edit")
    assert await apply(topology(), host) == []
    host.certificates["f00"] = trusted("ops", "shop")
    assert not host.allows("tls", "f00", "server:incus", "can_edit")


@pytest.mark.parametrize("incus", [{}, {"authorization": "certificates"}], ids=["kept", "removed"])
async def test_the_routes_of_an_upgrade_pass_the_gate_and_lock_nobody_out_later(incus):
    host = Tenancy(certificates={"f00": trusted("ops")}, version="6.0.4")
    await apply(accepted(), host)
    host.version = "7.0.2"
    host.config |= dict.fromkeys([*ROUTES, ADMINISTRATORS_ROUTE], "scriptlet")
    assert await problems(topology(), host) == []
    await apply(topology(**incus), host)
    assert host.config[ADMINISTRATORS_ROUTE] == ""
    assert host.allows("tls", "f00", "server:incus", "can_edit")


async def test_on_incus_6_a_new_certificate_gets_its_rights_from_the_next_bootstrap():
    host = Tenancy(version="6.0.4")
    await apply(accepted(), host)
    host.certificates["1a9"] = trusted("laptop")
    assert host.allows("tls", "1a9", "server:incus"), "`incus remote add` reads the server"
    assert not host.allows("tls", "1a9", "project:default")
    assert "the administrator laptop is locked out" in await problems(accepted(), host)
    await apply(accepted(), host)
    assert host.allows("tls", "1a9", "server:incus", "can_edit")


async def test_the_gate_proves_refusals_and_a_bootstrap_restores_them():
    host, mesh = Tenancy(certificates={"f00": trusted("ops")}), topology(oidc=OIDC)
    await apply(mesh, host)
    host.config |= dict.fromkeys(ROUTES, "")
    assert (await problems(mesh, host))[:2] == [
        "an OpenID Connect user who is not listed is not refused",
        "the tenant alice can see other clients",
    ]
    await apply(mesh, host)
    assert not host.allows("oidc", "mallory", "server:incus")


async def test_it_is_taken_back_when_an_administrator_is_locked_out(host):
    host.locked_out = True
    with pytest.raises(HostError, match="rolled back, because the administrator ops is locked out"):
        await apply(accepted(oidc=OIDC), host)
    assert not any(host.config.values())
    assert host.allows("tls", "f00", "server:incus", "can_edit")


async def test_its_removal_ends_the_login_and_locks_no_certificate_out(host):
    await apply(accepted(oidc=OIDC), host)
    await apply(accepted(authorization="certificates"), host)
    assert [key for key, value in host.config.items() if value] == ["oidc.client.id"]
    assert host.allows("tls", "f00", "server:incus", "can_edit")


async def test_routes_that_were_left_without_a_scriptlet_are_removed():
    host = Tenancy(
        certificates={"f00": trusted("ops")}, config=dict.fromkeys([*ROUTES, ADMINISTRATORS_ROUTE], "scriptlet")
    )
    assert not host.allows("tls", "f00", "server:incus")
    await apply(topology(authorization="certificates"), host)
    assert host.allows("tls", "f00", "server:incus", "can_edit")


@pytest.mark.parametrize("config", [{SETTING: OWN_SCRIPTLET}, {"openfga.api.url": "https://fga.example.net"}])
async def test_the_owners_method_is_kept_by_default_and_is_never_replaced(host, config):
    host.config |= config
    await apply(accepted(), host)
    assert host.config == config
    with pytest.raises(RefusedError, match="did not write"):
        await apply(accepted(authorization="scriptlet"), host)


def test_cases_find_a_wrong_scriptlet() -> None:
    rows = {"a1": Rights("alice", use=("shop",)), "0f": Rights("ops", everything=True)}
    projects = {"shop": {}, "bakery": {}}
    good = access.scriptlet(rows, projects)
    assert access.faults(good, rows, projects) == []
    assert access.faults(good.replace('"all": True', '"all": False'), rows, projects)
    assert access.faults(good.replace('["shop"]', '["shop", "bakery"]'), rows, projects)
    assert access.faults(good.replace('return kind != "project"', 'return True or kind != "project"'), rows, projects)


async def test_the_gate_names_a_member_that_has_not_loaded_the_scriptlet():
    host, mesh = Tenancy(), topology()
    await apply(mesh, host)
    cluster = cluster_of(mesh, {"node1": host, "node2": host, "node3": Tenancy("node3")})
    assert {one.host for one in await IncusProjectsRole(mesh).verify(cluster)} == {"node3"}
