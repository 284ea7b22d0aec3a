"""Give every host the HTTPS CA, and a certificate to those that serve the status page or S3.

A valid certificate stays, whichever CA has issued it, because the clients trust that CA. Only `certs renew` and the
hosts' timer replace it.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.pki.ca import RESTORED_FILE, Authority, is_for_ovn, is_made_here, operators_ca
from meshctl.pki.certs import inspect, issued_by, issuer_of, permitted_names
from meshctl.services import tls
from meshctl.services.systemd.removal import erase, present
from meshctl.topology import Node, Topology
from meshctl.topology.present_risks import acceptance
from meshctl.topology.risks import NEW_HTTPS_CA

from . import names
from .parse import HostCertificates, fault
from .reading import all_cas, read_authority, read_certificates

EXTENSIONS = f"{tls.HTTPS_FOLDER}/extensions.cnf"
"""The extensions with which the host's timer signs its certificate again."""

RENEW_BEFORE = timedelta(days=60)
"""The time before its end at which a bootstrap renews a certificate from the operator's CA. The hosts cannot."""


@dataclass(frozen=True, slots=True)
class HttpsCertificates:
    """The certificates that the hosts have for HTTPS, and the CAs that can issue new ones."""

    topology: Topology
    carried: Mapping[str, HostCertificates]
    inherited: frozenset[str]
    """The hosts whose servers keep the certificate that they have shared with OVN so far."""
    authority: Authority
    permitted_before: frozenset[str]
    """The names for which the clients' copy of the CA is valid. The set is empty for a new CA."""
    own: Authority | None
    """The operator's own CA, if this machine has it."""

    @classmethod
    async def read(cls, cluster: Cluster, ovn: Mapping[str, HostCertificates]) -> "HttpsCertificates":
        """Read the hosts' files. The CA is created or extended in memory if it lacks one of the cluster's names."""
        topology, wanted = cluster.topology, names.cluster_names(cluster.topology)
        carried = await read_certificates(cluster, tls.HTTPS)
        inherited = {
            node.name: ovn[node.name]
            for node in names.https_servers(topology)
            if not carried[node.name].certificate and await _must_inherit(cluster, node, ovn[node.name])
        }
        stored = await read_authority(cluster, tls.HTTPS_AUTHORITY) or Authority.load(cluster.state, RESTORED_FILE)
        authority = stored or Authority.for_https(topology.cluster, wanted)
        if not set(map(str, wanted)) <= permitted_names(authority.certificate):
            authority = authority.valid_for(wanted)
        before = permitted_names(stored.certificate) if stored else frozenset()
        return cls(topology, carried | inherited, frozenset(inherited), authority, before, operators_ca(cluster.state))

    def with_new_ca(self) -> "HttpsCertificates":
        """Return these certificates with a new CA."""
        return replace(self, authority=Authority.for_https(self.topology.cluster, names.cluster_names(self.topology)))

    def unlock_keys(self) -> None:
        """Raise SecretsError if a key that this run needs cannot be decrypted."""
        self.authority.unlock()
        if self.own and any(map(self.fault, names.https_servers(self.topology))):
            self.own.unlock()

    def fault(self, node: Node) -> str:
        """Return why a server needs a new certificate, or "" if it does not."""
        carried, issuer = self.carried[node.name], self._issuer(node)
        facts = inspect(carried.certificate)
        required = set(map(str, names.host_names(self.topology, node)))
        if issuer == self.authority.certificate:
            if facts and (surplus := facts.names - permitted_names(issuer)):
                return f"the CA is no longer valid for {', '.join(sorted(surplus))}"
        elif issuer and is_made_here(issuer):  # meshctl 0.5.0 kept a gateway's certificate without this address.
            required.discard(str(names.management_name(node)))
        return fault(carried, required, self._cas(), self._valid_at(issuer))

    def is_from_absent_ca(self, node: Node) -> bool:
        """Return whether a server has its certificate from the operator's CA, which this machine lacks."""
        issuer = self._issuer(node)
        return self.own is None and issuer is not None and not is_made_here(issuer)

    async def refuse_lockout(self, cluster: Cluster) -> None:
        """Raise RefusedError if a running gateway would get a certificate that its clients reject."""
        if self.own or NEW_HTTPS_CA in self.topology.accept:
            return
        for node in self.topology.nodes:
            added = self._names_unknown_to_clients(node)
            if added and await present(cluster.host(node), tls.GATEWAY_COPY):
                raise RefusedError(
                    node.name,
                    f"S3 clients would reject the gateway, because their CA file is not valid for {', '.join(added)}",
                    advice="After this change, each client needs the new CA file, which `meshctl access --s3 USER` "
                    f"saves. {acceptance(NEW_HTTPS_CA, self.topology.source)}",
                )

    def notes(self) -> Iterator[str]:
        """Yield what the operator must know about the clients."""
        servers = names.https_servers(self.topology)
        added = sorted(permitted_names(self.authority.certificate) - self.permitted_before)
        if self.permitted_before and added and not self.own:
            yield (
                f"the CA of the status page and S3 becomes valid for {', '.join(added)}; "
                f"browsers and S3 clients need {tls.HTTPS_CA} from a host again"
            )
        if any(map(self.is_from_absent_ca, servers)) and (unfit := [one.name for one in servers if self.fault(one)]):
            yield (
                f"your own CA is not in the state directory, so the cluster's CA signs for {', '.join(unfit)}; "
                "to change that, run `meshctl certs renew` on the machine that has your CA"
            )

    async def apply(self, node: Node, host: Host, *, renew: bool = False) -> None:
        """Install the CA and, on a server, a valid certificate. With `renew`, the certificate is always a new one."""
        files = dict(self._ca_files())
        if node in names.https_servers(self.topology):
            files[EXTENSIONS] = text(_extensions(self.topology, node))
            files |= await self._leaf_files(node, host, renew=renew)
        elif self.carried[node.name].certificate:
            await erase(host, tls.HTTPS_KEY, EXTENSIONS, tls.HTTPS_CERTIFICATE, reason="the host serves no HTTPS")
        await host.put(files)

    async def _leaf_files(self, node: Node, host: Host, *, renew: bool) -> Files:
        if renew or self.fault(node):
            leaf = (self.own or self.authority).issue_for_https(node.name, names.host_names(self.topology, node))
            certificate, key = leaf.certificate, leaf.key
        elif node.name in self.inherited:
            certificate, key = self.carried[node.name].certificate, await host.read(tls.KEY) or ""
        else:
            return {}
        # The certificate comes last, because a later run inherits nothing once it exists.
        return {tls.HTTPS_KEY: text(key, mode=0o600, secret=True), tls.HTTPS_CERTIFICATE: text(certificate)}

    def _ca_files(self) -> Files:
        trusted = [self.authority.certificate]
        if self.own:
            trusted.append(self.own.certificate)
        staying = [node for node in names.https_servers(self.topology) if not self.fault(node)]
        trusted += filter(None, map(self._issuer, staying))
        return {
            tls.HTTPS_AUTHORITY: text(self.authority.plain_text(), mode=0o600, secret=True),
            tls.HTTPS_CA: text(self.authority.certificate),
            tls.HTTPS_TRUSTED: text("".join(dict.fromkeys(trusted))),
        }

    def _cas(self) -> list[str]:
        return [self.authority.certificate, *all_cas(self.carried.values())]

    def _issuer(self, node: Node) -> str | None:
        return issuer_of(self.carried[node.name].certificate, self._cas())

    def _valid_at(self, issuer: str | None) -> datetime:
        """Return the time until which a certificate must last. None can outlast the operator's CA."""
        now = datetime.now(UTC)
        own = inspect(self.own.certificate) if self.own and issuer == self.own.certificate else None
        return now + RENEW_BEFORE if own and own.not_after > now + RENEW_BEFORE else now

    def _names_unknown_to_clients(self, node: Node) -> list[str]:
        """Return the names that a gateway's next certificate gains, and for which its clients have no CA."""
        certificate = self.carried[node.name].certificate
        facts = inspect(certificate)
        if facts is None or not names.serves_s3(self.topology, node) or not self.fault(node):
            return []
        known = self.permitted_before if issued_by(certificate, self.authority.certificate) else facts.names
        return sorted(set(map(str, names.host_names(self.topology, node))) - known)


async def _must_inherit(cluster: Cluster, node: Node, ovn: HostCertificates) -> bool:
    """Return whether clients depend on the certificate that the host shared with OVN under meshctl 0.5.0 or earlier.

    S3 clients fail with an unknown CA, and an operator's own CA was chosen on purpose. A browser only warns, and should
    stop trusting the CA that those releases created, which is valid for every site.
    """
    issuer, facts = issuer_of(ovn.certificate, ovn.trusts), inspect(ovn.certificate)
    if issuer is None or facts is None or is_for_ovn(issuer):
        return False
    if not is_made_here(issuer):
        return True
    gateway = cluster.topology.ceph.gateway
    if not (gateway and gateway.tls and names.serves_s3(cluster.topology, node)):
        return False
    # A gateway that this run changes to TLS has no such clients, and its certificate may lack the host's address.
    return str(names.management_name(node)) in facts.names or bool(await present(cluster.host(node), tls.GATEWAY_COPY))


def _extensions(topology: Topology, node: Node) -> str:
    listed = ",".join(f"{'DNS' if isinstance(one, str) else 'IP'}:{one}" for one in names.host_names(topology, node))
    return (
        f"# {HEADER}\n"
        "basicConstraints = critical,CA:FALSE\n"
        "keyUsage = critical,digitalSignature\n"
        "extendedKeyUsage = serverAuth\n"
        "authorityKeyIdentifier = keyid\n"
        f"subjectAltName = {listed}\n"
    )
