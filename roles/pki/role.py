"""The pki role, which gives the hosts their certificates and the CAs with which they renew them."""

from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host
from meshctl.pki.ca import is_for_ovn
from meshctl.pki.certs import contains_ca
from meshctl.services import tls
from meshctl.services.systemd.removal import erase
from meshctl.services.together import together
from meshctl.topology import Node

from . import names, timer
from .https_certificates import HttpsCertificates
from .ovn_certificates import OvnCertificates, ovn_fault
from .parse import HostCertificates, common_cas
from .reading import all_cas, read_certificates


class Pki(Role):
    """The role that manages the certificates of OVN, the status page and S3."""

    name: ClassVar[str] = "pki"
    summary: ClassVar[str] = "the cluster's CAs, and certificates that the hosts renew by themselves"
    needs: ClassVar[frozenset[str]] = frozenset({"system"})

    ovn: OvnCertificates
    https: HttpsCertificates | None
    """The result of `prepare` for the status page and S3, or None if the topology has neither."""

    def render(self, node: Node) -> Files:
        """Return the timer that renews the host's certificates."""
        del node
        return timer.files()

    async def foresee(self, cluster: Cluster) -> None:
        """Raise SecretsError if certificates must be issued and the key of the operator's CA cannot be decrypted."""
        await self.read_hosts(cluster)

    async def read_hosts(self, cluster: Cluster) -> None:
        """Read the hosts' certificates and CAs. Raises RefusedError or SecretsError if the run cannot succeed."""
        self.ovn, self.https = await OvnCertificates.read(cluster), None
        if names.https_servers(self.topology):
            self.https = await HttpsCertificates.read(cluster, self.ovn.carried)
            self.https.unlock_keys()
            await self.https.refuse_lockout(cluster)

    async def prepare(self, cluster: Cluster) -> None:
        """Read the hosts' certificates and CAs, and tell the operator what changes for clients."""
        await self.read_hosts(cluster)
        if not all(map(is_for_ovn, all_cas(self.ovn.carried.values()))):
            cluster.note(
                "the cluster gets CAs of its own, whose keys root on each host can read, so that the hosts renew their "
                "certificates; the key in the state directory stays there and no longer opens OVN. Incus restarts, "
                "while instances keep running. See docs/how-to/certificates.md"
            )
        for note in self.https.notes() if self.https else ():
            cluster.note(note)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install the CAs and the timer, and issue the certificates that the host lacks."""
        if (reason := self.ovn.fault(node)) and self.ovn.carried[node.name].certificate:
            cluster.note(f"{node.name} gets a new certificate: {reason}")
        await together(self._install_certificates(node, host), timer.converge(host))

    async def _install_certificates(self, node: Node, host: Host) -> None:
        await self.apply_https(node, host)  # This may copy the certificate that OVN has so far.
        await host.put(self.ovn.files(node))

    async def apply_https(self, node: Node, host: Host) -> None:
        """Install the files for the status page and S3, or remove them if the topology has neither."""
        if self.https:
            await self.https.apply(node, host)
        else:
            await erase(host, tls.HTTPS_FOLDER, reason="the topology has neither the status page nor S3 with TLS")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each host's certificate for OVN is trusted by all hosts, is current, and matches its key.

        The roles `page` and `ceph_gateway` check the other certificates as a client.
        """
        carried = await read_certificates(cluster, tls.OVN)
        cas = common_cas(list(carried.values())) or carried[self.topology.nodes[0].name].trusts
        faults = {node.name: _gate_fault(carried[node.name], node, cas) for node in self.topology.nodes}
        return [_problem(name, reason) for name, reason in faults.items() if reason]


def _gate_fault(carried: HostCertificates, node: Node, cas: tuple[str, ...]) -> str:
    if not carried.ca:
        return "the host has no CA certificate"
    if not any(contains_ca(cas, ca) for ca in carried.trusts):
        return "the host trusts a different CA than the other hosts"
    if reason := ovn_fault(carried, node, cas):
        return reason
    return "" if carried.trusted else "openssl on the host does not accept the certificate"


def _problem(host: str, reason: str) -> Problem:
    return Problem(
        host,
        "TLS certificate",
        expected=f"a certificate and key in {tls.FOLDER} issued by the cluster's CA",
        seen=reason,
        command=f"openssl verify -CAfile {tls.CA} {tls.CERTIFICATE}; openssl x509 -noout -text -in {tls.CERTIFICATE}",
        advice=bootstrap_first("Run `meshctl bootstrap` again to replace the invalid files."),
        final=True,
    )
