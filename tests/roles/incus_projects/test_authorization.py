import pytest

from meshctl.errors import HostError, RefusedError
from meshctl.host import text
from meshctl.roles.incus_projects import access
from meshctl.roles.incus_projects.access import Rights
from meshctl.services.tls import CERTIFICATE
from tests.fakes.incus_tenancy import Tenancy
from tests.roles.incus_projects.tenants import apply, topology
from tests.unit.topology.certificates import certificate

STRICT = {"authorization": "scriptlet"}
BY_HAND = {"f00": {"name": "ops", "type": "client", "restricted": False, "projects": [], "description": ""}}


@pytest.fixture
def host() -> Tenancy:
    """Incus with an administrator's certificate, on a host with its own."""
    return Tenancy(certificates=dict(BY_HAND), files={CERTIFICATE: text(certificate("node1"))})


async def test_the_scriptlet_has_everybody_whom_incus_trusts(host: Tenancy) -> None:
    changed = await apply(topology(**STRICT, users={"bob": {"view": ["shop"]}}), host)
    assert changed[-1] == "PATCH /1.0"
    scriptlet = host.config["authorization.scriptlet"]
    assert '"f00": {"name": "ops", "all": True,' in scriptlet
    assert '"bob": {"name": "bob", "all": False, "use": [], "view": ["shop"], "networks": ["overlay"]' in scriptlet
    assert "meshctl-probe" not in scriptlet
    assert len(host.certificates) == 2


async def test_it_is_taken_back_when_an_administrator_is_locked_out(host: Tenancy) -> None:
    host.locked_out = True
    with pytest.raises(HostError, match="rolled back"):
        await apply(topology(**STRICT), host)
    assert host.config["authorization.scriptlet"] == ""
    assert len(host.certificates) == 2


async def test_another_scriptlet_is_refused(host: Tenancy) -> None:
    host.config["authorization.scriptlet"] = "def authorize(details, object, entitlement):\n  return True\n"
    with pytest.raises(RefusedError, match="did not write"):
        await apply(topology(**STRICT), host)


async def test_back_to_certificates_users_lose_their_login(host: Tenancy) -> None:
    oidc = {"issuer": "https://login.example.net", "client": "incus"}
    await apply(topology(**STRICT, oidc=oidc), host)
    assert host.config["oidc.issuer"] == "https://login.example.net"
    await apply(topology(), host)
    assert host.config["authorization.scriptlet"] == host.config["oidc.issuer"] == ""


def test_cases_find_a_wrong_scriptlet() -> None:
    rows = {"a1": Rights("alice", use=("shop",)), "0f": Rights("ops", everything=True)}
    projects = {"shop": {}, "bakery": {}}
    good = access.scriptlet(rows, projects)
    assert access.faults(good, rows, projects) == []
    assert access.faults(good.replace('"all": True', '"all": False'), rows, projects)
    assert access.faults(good.replace('["shop"]', '["shop", "bakery"]'), rows, projects)
    assert access.faults(good.replace('return kind != "project"', 'return True or kind != "project"'), rows, projects)
