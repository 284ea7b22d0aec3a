"""List the certificates on the hosts and in the state directory."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from meshctl.operations.certificates import issuer
from meshctl.operations.job import inspect_cluster
from meshctl.operations.operator import Operator
from meshctl.pki.ca import operators_ca
from meshctl.pki.certs import Facts, inspect
from meshctl.topology import Topology

SOON = timedelta(days=14)
"""The warning period: `certs list` exits with 4 if a certificate expires within this time.

The hosts renew their certificates 30 days before they expire, so this means that a renewal has failed.
"""


@dataclass(frozen=True, slots=True)
class Entry:
    """A certificate and its location. `node` is empty for a certificate in the local state directory."""

    node: str
    path: str
    facts: Facts
    now: datetime

    @property
    def days_left(self) -> int:
        """The number of whole days until the certificate expires, which is negative after it has expired."""
        return (self.facts.not_after - self.now).days

    @property
    def state(self) -> str:
        """The state of the certificate: `ok`, `expiring` (within two weeks) or `expired`."""
        left = self.facts.not_after - self.now
        return "expired" if left <= timedelta(0) else "expiring" if left < SOON else "ok"

    def as_json(self) -> dict[str, Any]:
        """Return the certificate's entry in the JSON output of `certs list`."""
        return {
            "node": self.node,
            "path": self.path,
            "subject": self.facts.subject,
            "issuer": self.facts.issuer,
            "not_after": self.facts.not_after.isoformat(),
            "days_left": self.days_left,
            "state": self.state,
        }


async def list_certificates(topology: Topology, operator: Operator) -> list[Entry]:
    certificates = issuer(topology).found
    authority = operators_ca(operator.state(topology))
    own = {str(authority.where): authority.certificate} if authority else {}
    async with inspect_cluster(operator, topology) as cluster:
        found = await cluster.each(lambda _node, host: certificates(host))
    return entries({"": own, **found}, datetime.now(UTC))


def entries(found: Mapping[str, Mapping[str, str]], now: datetime) -> list[Entry]:
    """Return an Entry for each certificate. `found` contains the text of PEM files by node and path.

    Files that are not certificates are skipped.
    """
    read = [(node, path, inspect(pem)) for node, files in found.items() for path, pem in files.items()]
    return [Entry(node, path, facts, now) for node, path, facts in read if facts]
