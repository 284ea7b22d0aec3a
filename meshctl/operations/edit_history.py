"""Find out how the topology was edited since the last complete bootstrap."""

import asyncio
from dataclasses import dataclass, field, replace

from meshctl.contract.cluster import Cluster
from meshctl.engine.discovery import roles_of
from meshctl.engine.unused import unused_roles, used_by
from meshctl.errors import CommandError, CommandTimeout, OvertakenError, RefusedError
from meshctl.host.base import Host
from meshctl.operations import own_topologies
from meshctl.services.ceph import topology_history
from meshctl.topology import Topology, loads
from meshctl.topology.deleted import kept_values
from meshctl.topology.errors import TopologyError
from meshctl.topology.standalone import standalone


@dataclass
class EditHistory:
    """The text of the current topology, and the earlier topologies that may still affect the cluster."""

    text: str = ""
    others: list[str] = field(default_factory=list)
    topologies: list[Topology] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    stored: str = ""
    """The text of the topology that the cluster stores."""
    outdated: str = ""
    """The description of the other owners' edits that the current topology lacks, or ""."""

    @classmethod
    async def read(cls, cluster: Cluster) -> "EditHistory":
        """Read the earlier versions of the topology, which are stored in Ceph.

        If Ceph is not installed or has no quorum, the history is empty. Changes that depend on the history, such as
        removing a deleted setting, are then left to a later run.
        """
        try:
            kept, stored = await topology_history.read(cluster.leader)
        except (CommandError, CommandTimeout):
            return cls()
        text = standalone(cluster.topology.source)
        found = cls(text, [one for one in dict.fromkeys([kept, *stored]) if one not in {"", text}], stored=kept)
        found.outdated = own_topologies.describe_undone_edits(cluster, kept, text)
        if found.outdated:
            found.notes.append(found.outdated)
        for other in found.others:
            try:
                found.topologies.append(loads(other, cluster.topology.source))
                found.notes += [note for note in kept_values(other, text) if note not in found.notes]
            except TopologyError:
                found.notes.append(
                    "this version of meshctl cannot read the cluster's earlier topology, "
                    "so settings that you deleted from the topology stay in effect"
                )
        return found

    def given_to(self, cluster: Cluster) -> Cluster:
        """Return a copy of `cluster` whose `earlier` field contains the earlier versions of the topology."""
        return replace(cluster, earlier=tuple(self.topologies))

    def refuse_if_outdated(self, cluster: Cluster) -> None:
        """Raise RefusedError if the topology would undo the edits of another owner. Only a question may allow that."""
        if self.outdated:
            record = cluster.state.path / own_topologies.APPLIED
            raise RefusedError(
                cluster.leader.name,
                self.outdated,
                advice=f"Add those edits to your file; `meshctl plan {cluster.topology.source}` shows their effect. To "
                f"undo them, run bootstrap without --yes, or delete {record} first.",
            )

    async def refuse_if_overtaken(self, cluster: Cluster) -> None:
        """Raise OvertakenError if another run has stored a topology since this history was read without the lock."""
        if self.text and set((await self.read(cluster)).others) - {self.text, *self.others}:
            source = cluster.topology.source
            raise OvertakenError(
                cluster.leader.name,
                "another run has applied a different topology since this run made its preview",
                advice=f"Run `meshctl plan {source}` to see which of its edits your file would undo. "
                "Add those to your file, and run the same command again.",
            )

    async def begin(self, host: Host) -> None:
        """Add the edited topology to the history before it is applied.

        If the run is incomplete and the operator reverts the edit, the next run uses this copy to undo the changes.
        """
        if self.others:
            await topology_history.remember(host, self.text)

    async def complete(self, host: Host) -> None:
        """Delete the stored earlier topologies after a complete bootstrap."""
        if self.others:
            await topology_history.forget(host, [self.text, *self.others])


async def read_history_and_unused_roles(cluster: Cluster) -> tuple[EditHistory, frozenset[str]]:
    """Return the history of edits and the roles that a bootstrap can omit. Both queries share one round trip."""
    edits, unused = await asyncio.gather(EditHistory.read(cluster), unused_roles(roles_of(cluster.topology), cluster))
    return edits, unused - used_by(edits.topologies)
