"""Report when the cluster's certificates expire."""

from collections.abc import Iterator, Mapping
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
from meshctl.pki.certs import inspect
from meshctl.topology import Topology

from .incus_certificate import CERTIFICATE as CLUSTER_CERTIFICATE
from .member_certificates import CERTIFICATE as MEMBER_CERTIFICATE
from .renewal import certificates

SOON = timedelta(days=14)
"""How long before its expiry a certificate is reported as expiring.

`meshctl certs list` uses the same threshold. `meshctl bootstrap` renews certificates 60 days before they expire.
"""

EXPIRING = KnownIssue(
    "certificate-expiring", "A certificate has expired or expires soon. OVN, OVS or Incus then refuse every connection."
)

_SELF_SIGNED = (
    "(cd $(mktemp -d) && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes -days 3650 "
    "-subj /CN=incus -addext subjectAltName=DNS:incus -keyout key -out crt && "
    "incus cluster update-certificate crt key && rm key crt)"
)


async def condition(cluster: Cluster) -> Condition:
    """Read all certificates on all hosts and return the condition of the pki layer."""
    by_host, silent = split(await cluster.each(lambda _node, host: answer_or_error(certificates(host))))
    expiry_dates = {name: dict(_expiry_dates(found)) for name, found in by_host.items()}
    return (
        derive_condition(cluster.topology, expiry_dates, silent, datetime.now(UTC))
        if expiry_dates
        else no_answer(silent)
    )


def _expiry_dates(found: Mapping[str, str]) -> Iterator[tuple[str, datetime]]:
    for path, text in found.items():
        if facts := inspect(text):
            yield path, facts.not_after


def derive_condition(
    topology: Topology, ends: Mapping[str, Mapping[str, datetime]], silent: Mapping[str, Part], now: datetime
) -> Condition:
    """Derive the condition of the pki layer from the certificates' expiry dates."""
    soon = [(host, path, end) for host, own in ends.items() for path, end in own.items() if end - now < SOON]
    first = min((end for own in ends.values() for end in own.values()), default=None)
    expired = any(end <= now for _, _, end in soon)
    state = State.BROKEN if expired else State.DEGRADED if soon or silent or first is None else State.HEALTHY
    return Condition(
        state,
        f"the first certificate {_describe_expiry(first, now)}" if first else "no certificate was found",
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
            f"Install your own renewed certificate. To use a self-signed one, run this on any host: `{_SELF_SIGNED}`. "
        )
        fix += "Clients must accept the new certificate."
    return Finding(
        EXPIRING.name,
        host,
        f"{path} {_describe_expiry(end, now)}, on {end:%Y-%m-%d %H:%M} UTC",
        fix,
        f"meshctl certs list {topology.source}",
    ).with_alert(EXPIRING.name, path=path, host=host)


STATUS = Status(condition=condition, known_issues=(EXPIRING,))
