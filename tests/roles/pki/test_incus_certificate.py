"""The members of Incus must have the same cluster certificate, or they cannot reach their database."""

import pytest

from meshctl.host.base import text
from meshctl.pki.issuing import self_signed
from meshctl.pki.reissuing import with_names
from meshctl.roles.pki.incus_certificate import CERTIFICATE, prevailing, replace_expired
from meshctl.roles.pki.status import different_certificates
from tests.clusters import cluster_of
from tests.unit.topology.certificates import certificate

EXPIRED, SHORT, FOREIGN = (certificate("other", days) for days in (-1, 10, 36500))
LEAF = self_signed("incus")
OLD, NEW = LEAF.certificate, with_names(LEAF, ["new.example.net"]).certificate


@pytest.mark.parametrize(
    ("stored", "chosen"),
    [([SHORT, SHORT, NEW], SHORT), ([SHORT, NEW], NEW), ([EXPIRED, EXPIRED, SHORT], SHORT)],
    ids=["the majority's", "the later of two", "never an expired one"],
)
def test_the_prevailing_certificate(stored, chosen):
    assert prevailing(["", *stored]) == chosen.strip()


@pytest.mark.parametrize("label", [CERTIFICATE, f"{CERTIFICATE} (1)"], ids=["alone", "in a chain"])
def test_the_member_that_missed_a_renewal_is_named(mesh, label):
    by_host = {"node1": {label: OLD}, "node2": {label: NEW}, "node3": {label: NEW}, "new": {}}
    found = different_certificates(mesh, by_host)
    assert [(one.issue, one.host) for one in found] == [("incus-certificate-differs", "node1")]


@pytest.mark.parametrize(
    ("stored", "served", "kept", "restarted"),
    [(OLD, OLD, NEW, ["node1"]), (NEW, OLD, NEW, ["node1"]), (NEW, NEW, NEW, []), (FOREIGN, FOREIGN, FOREIGN, [])],
    ids=["missed", "interrupted before the restart", "current", "of another cluster"],
)
async def test_only_a_member_that_missed_a_renewal_is_changed(mesh, stored, served, kept, restarted):
    cluster = cluster_of(mesh)
    for host in cluster.hosts.values():
        host.files[CERTIFICATE] = text(stored if host is cluster.leader else NEW)
        host.on("*systemctl *").on("incus *").on("sh -c *s_client*", served if host is cluster.leader else NEW)
    await replace_expired(cluster)
    assert [await host.read(CERTIFICATE) for host in cluster.hosts.values()] == [kept, NEW, NEW]
    assert [name for name, host in cluster.hosts.items() if host.ran] == restarted
