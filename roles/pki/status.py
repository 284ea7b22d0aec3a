"""Report when the cluster's certificates expire, and what is left of less safe settings."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    Condition,
    Finding,
    KnownIssue,
    Part,
    State,
    Status,
    answer_or_error,
    no_answer,
    split,
)
from meshctl.pki.certs import NEVER, inspect
from meshctl.services.tls import HTTPS_CERTIFICATE
from meshctl.topology import Topology

from . import leftovers
from .incus_certificate import CERTIFICATE as CLUSTER_CERTIFICATE
from .incus_certificate import missed_renewal, prevailing
from .member_certificates import CERTIFICATE as MEMBER_CERTIFICATE
from .reading import certificates
from .timer import SERVICE

SOON = timedelta(days=14)
"""How long before its expiry a certificate is reported. The hosts renew theirs 30 days ahead, so they have failed."""

EXPIRING = KnownIssue(
    "certificate-expiring",
    "A certificate has expired or expires soon. Its daemon or its clients then refuse every connection.",
)
DIFFERENT = KnownIssue(
    "incus-certificate-differs",
    "A member of Incus was offline while the cluster certificate was replaced. It cannot reach the database.",
)


async def condition(cluster: Cluster) -> Condition:
    """Read all certificates on all hosts and return the condition of the pki role."""
    by_host, silent = split(await cluster.each(lambda _node, host: answer_or_error(certificates(host))))
    expiry_dates = {name: dict(_expiry_dates(found)) for name, found in by_host.items()}
    if not expiry_dates:
        return no_answer(silent)
    found = derive_condition(cluster.topology, expiry_dates, silent, datetime.now(UTC))
    others = (
        *different_certificates(cluster.topology, by_host),
        *leftovers.former_ca_findings(cluster.topology, by_host),
        *await leftovers.plain_s3_findings(cluster),
    )
    state = State.DEGRADED if others and found.state is State.HEALTHY else found.state
    return replace(found, state=state, findings=(*found.findings, *others))


def different_certificates(topology: Topology, by_host: Mapping[str, Mapping[str, str]]) -> Iterator[Finding]:
    """Yield a finding for each host that has missed a renewal of the Incus cluster certificate."""
    labels = (CLUSTER_CERTIFICATE, f"{CLUSTER_CERTIFICATE} (1)")  # The second is that of a file with a chain.
    stored = {host: found[label] for host, found in by_host.items() for label in labels if label in found}
    current = prevailing(stored.values())
    for host, certificate in stored.items():
        if missed_renewal(certificate, current):
            yield Finding(
                DIFFERENT.name,
                host,
                f"{CLUSTER_CERTIFICATE} differs from that of the other members",
                f"Run `meshctl certs renew {topology.source}` to copy the certificate and restart Incus; "
                "instances keep running.",
                f"meshctl certs list {topology.source}",
            )


def _expiry_dates(found: Mapping[str, str]) -> Iterator[tuple[str, datetime]]:
    for path, text in found.items():
        if facts := inspect(text):
            yield path, facts.not_after


def derive_condition(
    topology: Topology, ends: Mapping[str, Mapping[str, datetime]], silent: Mapping[str, Part], now: datetime
) -> Condition:
    """Derive the condition of the pki role from the certificates' expiry dates."""
    soon = [(host, path, end) for host, own in ends.items() for path, end in own.items() if end - now < SOON]
    first = min((end for own in ends.values() for end in own.values()), default=None)
    expired = any(end <= now for _, _, end in soon)
    state = State.BROKEN if expired else State.DEGRADED if soon or silent or first is None else State.HEALTHY
    return Condition(
        state,
        _describe_first(first, now),
        nodes={**{host: _part(own, now) for host, own in ends.items()}, **silent},
        findings=tuple(_finding(topology, host, path, end, now) for host, path, end in soon),
    )


def _part(ends: Mapping[str, datetime], now: datetime) -> Part:
    if not ends:
        return Part(State.DEGRADED, "no certificate")
    first = min(ends.values())
    if first - now < SOON:
        return Part(State.DEGRADED, f"a certificate {_describe_expiry(first, now)}")
    return Part(State.HEALTHY)


def _describe_first(end: datetime | None, now: datetime) -> str:
    if end is None:
        return "no certificate was found"
    return "no certificate expires" if end == NEVER else f"the first certificate {_describe_expiry(end, now)}"


def _describe_expiry(end: datetime, now: datetime) -> str:
    return f"expired {(now - end).days} days ago" if end <= now else f"expires in {(end - now).days} days"


def _finding(topology: Topology, host: str, path: str, end: datetime, now: datetime) -> Finding:
    fix = f"Run `meshctl certs renew {topology.source}` to renew the certificates host by host, without an outage."
    if path == MEMBER_CERTIFICATE or (path == CLUSTER_CERTIFICATE and end <= now):
        fix = (
            f"Run `meshctl certs renew {topology.source}` to replace the certificate and restart Incus; "
            "instances keep running."
        )
    elif path == CLUSTER_CERTIFICATE:
        fix = (
            "If your own CA has issued the certificate, install a new one with `incus cluster update-certificate`. "
            f"Otherwise bring all members online, run `systemctl start {SERVICE}` on the host, and read its journal."
        )
    elif path == HTTPS_CERTIFICATE:
        fix += " If your own CA has issued this one, use the machine that has its key."
    return Finding(
        EXPIRING.name,
        host,
        f"{path} {_describe_expiry(end, now)}, on {end:%Y-%m-%d %H:%M} UTC",
        fix,
        f"meshctl certs list {topology.source}",
    ).with_alert(EXPIRING.name, path=path, host=host)


STATUS = Status(condition=condition, known_issues=(EXPIRING, DIFFERENT, leftovers.FORMER_CA, leftovers.PLAIN_S3))
