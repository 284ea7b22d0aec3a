"""The roles behind `certs renew`, which replace valid certificates one host at a time, without an outage."""

from dataclasses import replace
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Rollout
from meshctl.errors import SecretsError
from meshctl.host.base import Host
from meshctl.pki.ca import NEXT_FILE, RESTORED_FILE, Authority, operators_ca, succeed
from meshctl.services import page_server, tls
from meshctl.services.ceph.gateway_hosts import gateway_unit
from meshctl.services.ovn_tls import files, serving
from meshctl.services.systemd.removal import present
from meshctl.services.systemd.units import start_units, units
from meshctl.topology import Node

from . import names
from .https_certificates import HttpsCertificates
from .reading import read_authority
from .role import Pki


class Renewal(Pki):
    """The role that gives each host new certificates and keys from the present CAs."""

    name: ClassVar[str] = "pki_renewal"
    rollout: ClassVar[Rollout] = Rollout.ONE_BY_ONE

    async def foresee(self, cluster: Cluster) -> None:
        """Raise SecretsError if the key of the operator's CA cannot be decrypted."""
        await self.read_hosts(cluster)
        if self.https and self.https.own:
            self.https.own.unlock()

    async def prepare(self, cluster: Cluster) -> None:
        """Raise SecretsError if a key is unavailable, or if a change of the CA is unfinished."""
        await self.foresee(cluster)
        if self.ovn.changes_ca:
            raise _unfinished_error(cluster)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install new certificates, and wait until OVN's servers use theirs. They are not restarted."""
        authority = self.ovn.authority
        await serving.install(
            node, host, self.topology, files.new_certificate(authority, node, [authority.certificate])
        )
        if self.https and self.https.is_from_absent_ca(node):
            cluster.note(
                f"{node.name} keeps its HTTPS certificate, because your own CA is not in {cluster.state.path}; "
                "`meshctl certs renew --ca` changes to the cluster's CA"
            )
        elif self.https:
            await _renew_https(self.https, node, host)


class Trust(Pki):
    """The role that gives the hosts new CAs, which they trust beside the old ones."""

    name: ClassVar[str] = "pki_trust"

    async def foresee(self, cluster: Cluster) -> None:
        """Raise SecretsError if a key cannot be decrypted, or if the cluster needs a bootstrap first."""
        await self.read_hosts(cluster)
        if await read_authority(cluster, tls.AUTHORITY) is None:
            raise _unfinished_error(cluster)
        if own := operators_ca(cluster.state, NEXT_FILE) or operators_ca(cluster.state):
            own.unlock()

    async def prepare(self, cluster: Cluster) -> None:
        """Put the operator's next CA in place, and create new CAs unless an interrupted run has done so."""
        await self.foresee(cluster)
        if operators_ca(cluster.state, NEXT_FILE):
            succeed(cluster.state)
            await self.read_hosts(cluster)
        cluster.state.remove_secret(RESTORED_FILE)  # A later rebuild must not bring the replaced CA back.
        if not self.ovn.changes_ca:
            self.ovn = replace(self.ovn, authority=Authority.for_ovn(self.topology.cluster))
            self.https = self.https.with_new_ca() if self.https else None


class Cross(Pki):
    """The role that gives the status page and S3 certificates from the new CA."""

    name: ClassVar[str] = "pki_cross"

    async def prepare(self, cluster: Cluster) -> None:
        """Read the hosts, and tell the operator what the clients need."""
        await self.read_hosts(cluster)
        if self.https and not self.https.own:
            cluster.note(f"browsers and S3 clients need the new CA, which is {tls.HTTPS_CA} on every host")

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install a new certificate, and restart the servers."""
        del cluster
        if self.https:
            await _renew_https(self.https, node, host)


class Clear(Pki):
    """The role that removes the HTTPS CAs from which no server has a certificate any more."""

    async def prepare(self, cluster: Cluster) -> None:
        """Read the hosts."""
        await self.read_hosts(cluster)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Update the list of trusted CAs."""
        del cluster
        if self.https:
            await self.https.apply(node, host)


async def _renew_https(https: HttpsCertificates, node: Node, host: Host) -> None:
    """Install a new certificate, and restart the servers, which read it only when they start."""
    if node not in names.https_servers(https.topology):
        return
    await https.apply(node, host, renew=True)
    servers = [page_server.UNIT]
    if await present(host, tls.GATEWAY_COPY):
        servers.append(gateway_unit(node))
    if running := [unit.name for unit in (await units(host, *servers)).values() if unit.active]:
        await start_units(host, *running, reason="the host has a new HTTPS certificate", restart=True)


def _unfinished_error(cluster: Cluster) -> SecretsError:
    return SecretsError(
        "the hosts have not finished changing to a new CA",
        advice=bootstrap_first(
            f"Run `meshctl bootstrap {cluster.topology.source}`, which completes that change and gives OVN new "
            "certificates."
        ),
    )
