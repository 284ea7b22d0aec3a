"""Ends of certificates, judged at a given moment."""

from datetime import UTC, datetime, timedelta

import pytest

from meshctl.contract.condition import State
from meshctl.errors import CommandTimeout
from meshctl.host.base import text
from meshctl.host.fake import FakeHost
from meshctl.roles.pki.reading import certificates
from meshctl.roles.pki.status import derive_condition
from tests.roles import golden
from tests.unit.topology.certificates import keyed

MESH = golden.topology("triangle")
NOW = datetime(2026, 11, 20, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    ("days", "state", "evidence"),
    [(700, State.HEALTHY, ""), (13, State.DEGRADED, "expires in 13 days"), (-2, State.BROKEN, "expired 2 days ago")],
)
def test_the_first_end_counts(days: int, state: State, evidence: str) -> None:
    late, end = NOW + timedelta(days=720), NOW + timedelta(days=days)
    found = derive_condition(MESH, {"node1": {"a.pem": late}, "node2": {"a.pem": late, "b.pem": end}}, {}, NOW)
    assert found.state is state
    assert found.detail == f"the first certificate {evidence or 'expires in 700 days'}"
    assert found.nodes["node2"].detail == (f"a certificate {evidence}" if evidence else "")
    assert [(one.issue, one.host) for one in found.findings] == (
        [("certificate-expiring", "node2")] if evidence else []
    )
    assert all(f"b.pem {evidence}" in one.evidence for one in found.findings)


def test_a_certificate_of_incus_is_not_meshctls_to_renew() -> None:
    end = NOW + timedelta(days=3)
    found = derive_condition(
        MESH, {"node1": {"/var/lib/incus/cluster.crt": end, "/etc/ovn/pki/cert.pem": end}}, {}, NOW
    )
    assert ["certs renew" in one.fix for one in found.findings] == [False, True]


async def test_certificate_files_are_read_while_incus_hangs() -> None:
    def hang() -> None:
        raise CommandTimeout("node1", ["incus"], 5)

    host = FakeHost().on("systemctl show *").on("incus config get *", then=hang)
    await host.put({"/var/lib/incus/server.crt": text(keyed("node1")[0])})
    assert list(await certificates(host)) == ["/var/lib/incus/server.crt"]
