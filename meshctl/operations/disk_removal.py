"""The `disk remove` command, which removes a disk from the cluster without a replacement."""

from dataclasses import dataclass, replace
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.replacement import Place, Replacement
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Report
from meshctl.engine.steps import host_step
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.operations.operation import Operation, Session, Steps
from meshctl.topology import Disk, Node


@dataclass
class RemoveDisk(Operation):
    """The operation that removes the OSDs of a disk after the operator has confirmed."""

    node: Node
    disk: Disk
    place: Place

    async def run(self, session: Session) -> Report:
        """Remove the disk, after checking under the cluster lock that it still has the same OSDs."""
        report = await Steps([host_step(self.node, "remove-disk", self._remove, shown="remove disk")]).run(session)
        source = session.cluster.topology.source
        then = f"delete {self.disk.path} from the disks of {self.node.name} in {source}, and run `meshctl bootstrap "
        then += f"{source}`. The disk was not erased"
        return replace(report, notes=(*report.notes, then)) if report.ok else report

    async def _remove(self, node: Node, host: Host, cluster: Cluster) -> None:
        if (await removal_state(node, self.disk, cluster)).daemons != self.place.daemons:
            raise RefusedError(
                node.name,
                f"{self.disk.path} has changed since the confirmation prompt",
                advice="Run the same command again.",
            )
        for provider in providers(roles_of(cluster.topology), Replacement):
            if provider.offers.remove:
                await provider.offers.remove(node, self.disk, host, cluster)

    def as_json(self) -> dict[str, Any]:
        """Return the disk and its OSDs for the JSON report."""
        return {"node": self.node.name, "disk": self.disk.path, "daemons": list(self.place.daemons)}


async def removal_state(node: Node, disk: Disk, cluster: Cluster) -> Place:
    """Query and return the state of a disk and its OSDs before the disk is removed."""
    (ask,) = (one.offers.leaving for one in providers(roles_of(cluster.topology), Replacement) if one.offers.leaving)
    return await ask(node, disk, cluster.host(node), cluster)
