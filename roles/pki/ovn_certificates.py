"""Give every host the OVN CA and a certificate. `meshctl/services/ovn_tls/switch.py` completes a change of the CA."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Files, text
from meshctl.pki.ca import Authority
from meshctl.pki.certs import inspect
from meshctl.services import tls
from meshctl.services.ovn_tls.files import new_certificate, trusted_cas
from meshctl.topology import Node

from .parse import HostCertificates, common_cas, fault
from .reading import all_cas, read_authority, read_certificates


@dataclass(frozen=True, slots=True)
class OvnCertificates:
    """The certificates that the hosts have for OVN, and the CA that they must end up with."""

    carried: Mapping[str, HostCertificates]
    authority: Authority

    @classmethod
    async def read(cls, cluster: Cluster) -> "OvnCertificates":
        """Read the hosts' files, and create a CA in memory if no host has the key of one.

        Raises RefusedError if a host has the files of another cluster or program.
        """
        carried, stored = await asyncio.gather(
            read_certificates(cluster, tls.OVN), read_authority(cluster, tls.AUTHORITY)
        )
        if stranger := _stranger(cluster.topology.nodes, carried):
            raise RefusedError(
                stranger,
                f"the certificates in {tls.FOLDER} do not belong to this cluster",
                advice=f"If nothing on the host needs them any more, run `rm -r {tls.FOLDER}` there.",
            )
        return cls(carried, stored or Authority.for_ovn(cluster.topology.cluster))

    @property
    def changes_ca(self) -> bool:
        """Whether a host trusts a CA other than the one that it must end up with."""
        return any(ca != self.authority.certificate for ca in all_cas(self.carried.values()))

    def fault(self, node: Node) -> str:
        """Return why the host needs a new certificate at once. One from the old CA serves until the switch."""
        return ovn_fault(self.carried[node.name], node, self._cas(node))

    def files(self, node: Node) -> Files:
        """Return the CA's key, the trusted CAs and, if the host has no valid pair, a new certificate and key."""
        key = {tls.AUTHORITY: text(self.authority.plain_text(), mode=0o600, secret=True)}
        if self.fault(node):
            return {**key, **new_certificate(self.authority, node, self._cas(node))}
        return {**key, **trusted_cas(self.carried[node.name].certificate, self._cas(node))}

    def _cas(self, node: Node) -> list[str]:
        trusted = self.carried[node.name].trusts or all_cas(self.carried.values())
        return list(dict.fromkeys([*trusted, self.authority.certificate]))


def ovn_fault(carried: HostCertificates, node: Node, cas: Sequence[str]) -> str:
    """Return why OVN cannot use the host's certificate, or "" if it can."""
    return fault(carried, _names(node), cas, datetime.now(UTC))


def is_issued_for(node: Node, certificate: str) -> bool:
    """Return whether the certificate has the names that meshctl gives this node."""
    facts = inspect(certificate)
    return facts is not None and _names(node) <= facts.names


def _names(node: Node) -> set[str]:
    return {node.name, str(node.loopback)}


def _stranger(nodes: Sequence[Node], carried: Mapping[str, HostCertificates]) -> str | None:
    """Return a host that shares no CA with most others, or any with a certificate if none is meshctl's."""
    certified = [node for node in nodes if inspect(carried[node.name].certificate)]
    if certified and not any(is_issued_for(node, carried[node.name].certificate) for node in certified):
        return certified[0].name
    trusting = {name: found for name, found in carried.items() if found.trusts}
    if not trusting or common_cas(list(trusting.values())):
        return None

    def count_peers(name: str) -> int:
        return sum(1 for other in trusting.values() if common_cas([trusting[name], other]))

    return min(reversed(trusting), key=count_peers)
