"""By default, Incus refuses a stranger's login and hides other clients from a tenant."""

import pytest

from meshctl.topology.projects import CertificateSection
from tests.lab.in_lan import example, write
from tests.lab.security.clients import OIDC, Client, provider

pytestmark = pytest.mark.lab


def restore(cluster, clients):
    """Leave the shared cluster as it was. Only a complete bootstrap forgets the topologies of this test."""
    for client in clients:
        fingerprint = CertificateSection(certificate=client.certificate).fingerprint
        cluster.ssh("node1", f"incus config trust remove {fingerprint}")
    cluster.ssh("node1", "incus project delete shop")
    cluster.bootstrap()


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
            restore(cluster, [owner, alice])
    assert is_admitted
