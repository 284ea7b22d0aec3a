"""Refuse topology edits that a running cluster cannot apply, such as new names or addresses for its members.

This check does not belong to a role, so `--only` cannot skip it. Even `bootstrap --only links` would apply new
addresses and thereby disconnect the hosts from each other.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error, split
from meshctl.contract.edits import Edits
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.errors import CommandError, HostsError, RefusedError
from meshctl.host.base import Host
from meshctl.operations import new_risks
from meshctl.services import incus as incusapi
from meshctl.services.apt import incus_series
from meshctl.services.parsing import parser
from meshctl.services.systemd.units import units
from meshctl.topology import Node, Topology, bracketed


@dataclass(frozen=True, slots=True)
class Identity:
    """The name, address and port under which a member is registered in its Incus cluster."""

    name: str
    address: str
    port: str
    cluster: str
    """The fingerprint of the certificate that all members share."""


@parser
def identity(server: Any) -> Identity | None:
    """Parse the Incus response to `GET /1.0`. Return None if the server is not a cluster member.

    Incus answers this request even without a quorum.
    """
    environment = server["environment"]
    if not environment["server_clustered"]:
        return None
    address, _, port = str(server["config"]["cluster.https_address"]).rpartition(":")
    return Identity(str(environment["server_name"]), address, port, str(environment["certificate_fingerprint"]))


async def refuse_changes(cluster: Cluster) -> None:
    """Refuse the run if the topology changes a value that a running cluster cannot change, or adds a risk.

    Raises RefusedError for one such value, and HostsError for several. If Incus does not respond on a host, that host
    is skipped here and is checked later, when its roles are applied.
    """
    reached = [node for node in cluster.topology.nodes if node.name in cluster.hosts]
    answers = await cluster.each(lambda _node, host: answer_or_error(_read_identity(host)), reached)
    found = {name: one for name, one in answers.items() if isinstance(one, Identity)}
    refused = [*_cluster_name_refusals(cluster), *refusals(cluster.topology, found)]
    refused = refused or [*await _series_refusals(cluster, reached), *await new_risks.refusals(cluster)]
    if refused := refused or await _role_refusals(cluster):
        raise (
            refused[0] if len(refused) == 1 else HostsError(refused, "nothing was changed, because of these problems:")
        )


async def _series_refusals(cluster: Cluster, reached: Sequence[Node]) -> list[RefusedError]:
    """Return the errors for hosts with the wrong series of Incus. Preflight reports the hosts that cannot be read."""
    answers = await cluster.each(lambda _node, host: answer_or_error(incus_series.read_installation(host)), reached)
    hosts, _ = split(answers)
    contradictions = list(incus_series.refusals(cluster.topology, hosts))
    return contradictions or list(incus_series.unpatched_refusals(cluster.topology, hosts))


async def _role_refusals(cluster: Cluster) -> list[RefusedError]:
    refused: dict[str, RefusedError] = {}
    for provider in providers(roles_of(cluster.topology), Edits) if cluster.earlier and not cluster.lacks_hosts else ():
        with suppress(CommandError):  # the role does not exist yet, or this run must repair it
            async for one in provider.offers.refusals(cluster):
                refused.setdefault(str(one), one)
    return list(refused.values())


def _cluster_name_refusals(cluster: Cluster) -> Iterator[RefusedError]:
    """Yield an error if the cluster was renamed.

    The state directory, the backups and the IPv6 subnet of the instances depend on the name.
    """
    topology = cluster.topology
    if cluster.earlier and all(old.cluster != topology.cluster for old in cluster.earlier):
        name = cluster.earlier[0].cluster
        advice = f"Set `cluster` in {topology.source} back to {name}, or check that these are the right hosts."
        yield RefusedError(
            cluster.leader.name, f"this host's cluster is called {name} and cannot be renamed", advice=advice
        )


async def _read_identity(host: Host) -> Identity | None:
    """Return the name and address under which the host is registered in Incus, or None if Incus is stopped.

    A stopped Incus is not queried, because the request would start it through socket activation.
    """
    active = (await units(host, "incus.service", files=False))["incus.service"].active
    return await incusapi.read(host, "/1.0", identity) if active else None


def refusals(topology: Topology, found: Mapping[str, Identity]) -> Iterator[RefusedError]:
    """Yield errors for Incus members whose name, address or port differs from the topology.

    If the hosts belong to different Incus clusters, only the cluster with the most hosts is checked.
    """
    ours = max(Counter(one.cluster for one in found.values()).items(), key=lambda item: item[1], default=("", 0))[0]
    members = {name: one for name, one in found.items() if one.cluster == ours}
    names = {node.name for node in topology.nodes}
    for name, seen in members.items():
        if seen.name not in names:
            yield _rename_error(topology, name, seen)
        elif seen.name == name and seen.address != bracketed(topology.node(name).loopback):
            yield _renumber_error(topology, topology.node(name), seen)
    for name, seen in [item for item in members.items() if item[1].port != str(topology.incus.port)][:1]:
        what = f"the Incus members use port {seen.port}, which cannot be changed to {topology.incus.port}"
        yield RefusedError(name, what, advice=f"Set `incus.port` in {topology.source} back to {seen.port}.")


def _rename_error(topology: Topology, name: str, seen: Identity) -> RefusedError:
    return RefusedError(
        name,
        f"this host is the member {seen.name} of this cluster, and a member cannot be renamed",
        advice=f"Change the name back to {seen.name} in {topology.source}. To rename a host, remove it with "
        "`meshctl remove`, change its name in the topology, and add it again with `meshctl add`.",
    )


def _renumber_error(topology: Topology, node: Node, seen: Identity) -> RefusedError:
    return RefusedError(
        node.name,
        f"this host's loopback address is {seen.address.strip('[]')}, and cannot be changed to {node.loopback}",
        advice=f"Undo the change of `mesh.loopbacks`, `mesh.loopbacks6`, or the node's `id` or `loopback` in "
        f"{topology.source}. docs/how-to/editing.md explains how to renumber a cluster.",
    )
