"""By default, Incus refuses a stranger's login and hides other clients from a tenant."""

import pytest

from tests.lab.in_lan import example, write
from tests.lab.security.clients import OIDC, Client, provider

pytestmark = pytest.mark.lab

_REMOVE = "incus config trust list -f csv -c tf | sed -n 's/^client,//p' | xargs -rn1 incus config trust remove; "
_REMOVE += "incus config set oidc.client.id= && incus project delete shop"


def apply(cluster, path, **incus):
    cluster.ok("bootstrap", write(path, example("triangle", **incus)), "--yes", "--only", "incus_projects")


def test_incus_refuses_strangers_and_admits_the_owner_again_without_the_scriptlet(cluster, tmp_path):
    owner, alice = (Client.with_certificate(cluster, name) for name in ("owner", "alice"))
    tenants = {
        "projects": {"shop": {"pools": ["local"]}},
        "certificates": {
            "owner": {"certificate": owner.certificate, "projects": "all"},
            "alice": {"certificate": alice.certificate, "projects": ["shop"]},
        },
    }
    with provider(cluster) as log_in:
        apply(cluster, tmp_path / "with.yaml", **tenants, oidc=OIDC, users={"ben": {"projects": ["shop"]}})
        try:
            assert not log_in("mallory").may("GET", "/1.0/projects/default")
            assert log_in("ben").names("/1.0/projects") == ["shop"]
            assert alice.names("/1.0/certificates") == ["alice"]
        finally:
            apply(cluster, tmp_path / "without.yaml", **tenants, authorization="certificates")
            is_admitted = owner.is_administrator()
            cluster.ssh("node1", _REMOVE)
    assert is_admitted
