"""Tenants get no name in the owner's zones, and no access to a vulnerable Incus unless the owner accepts that."""

from dataclasses import replace

import pytest

from meshctl.contract.condition import State
from meshctl.errors import RefusedError
from meshctl.roles.incus_projects.status import condition
from tests.clusters import cluster_of
from tests.fakes.incus_tenancy import Tenancy
from tests.roles.incus_projects.tenants import ALICE, RENEWED, SHOP, apply, topology

ACCEPTED = replace(topology(), accept=("unpatched-incus",))
ZONES = "features.networks.zones"


def status_of(mesh, host):
    return condition(cluster_of(mesh, {node.name: host for node in mesh.nodes}))


@pytest.fixture
async def unpatched():
    """Return an Incus 6.0.4 that already has a tenant."""
    host = Tenancy(version="6.0.4")
    await apply(ACCEPTED, host)
    return host


@pytest.mark.parametrize(
    ("addition", "named"),
    [
        ({"projects": {"shop": SHOP, "bakery": SHOP}}, "the project bakery"),
        ({"users": {"bob": {"projects": ["shop"]}}}, "the user bob"),
        (
            {"certificates": {"alice": {"certificate": ALICE}, "bob": {"certificate": RENEWED, "projects": ["shop"]}}},
            "the certificate bob",
        ),
    ],
)
async def test_a_new_tenant_on_an_unpatched_incus_is_refused_before_any_change(unpatched, addition, named):
    with pytest.raises(RefusedError, match=f"the topology adds {named}$"):
        await apply(topology(**addition), unpatched)
    assert unpatched.ran == []
    await apply(replace(topology(**addition), accept=ACCEPTED.accept), unpatched)
    assert await apply(topology(**addition), unpatched) == []


async def test_an_existing_tenant_stays_maintainable(unpatched):
    assert await apply(topology(SHOP | {"allow": []}, RENEWED), unpatched)


async def test_doctor_reports_existing_tenants_until_the_risk_is_accepted_or_gone(unpatched):
    found = await status_of(topology(), unpatched)
    assert (found.state, [one.issue for one in found.findings]) == (State.DEGRADED, ["unpatched-incus"])
    assert await status_of(ACCEPTED, unpatched) is None
    unpatched.version = "7.0.2"
    assert await status_of(topology(), unpatched) is None


async def test_an_existing_project_gets_zones_of_its_own():
    host = Tenancy()
    await apply(topology(), host)
    del host.projects["shop"]["config"][ZONES]
    assert await apply(topology(), host) == ["PUT /1.0/projects/shop"]
    assert host.projects["shop"]["config"][ZONES] == "true"


async def test_doctor_names_a_tenant_outside_the_topology_that_writes_into_the_zone():
    host, mesh = Tenancy(), topology(domain="guests.example.net")
    host.projects |= {"florist": {"config": {"restricted": "true"}}, "mine": {"config": {}}}
    (finding,) = (await status_of(mesh, host)).findings
    assert f"`incus project set florist {ZONES}=true`" in finding.fix
    host.projects["florist"]["config"][ZONES] = "true"
    assert await status_of(mesh, host) is None
