"""The `replace` command, which replaces a permanently lost host with a new machine."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from meshctl.agent import reserved
from meshctl.engine.events import Report
from meshctl.operations.membership import check_new_host, rebuild_steps, remove_member_steps
from meshctl.operations.operation import Operation, Parts, Session
from meshctl.topology import Node


@dataclass
class ReplaceHost(Operation):
    """The operation that removes a node's old machine from the cluster and bootstraps the new machine."""

    node: Node
    stale: Mapping[str, list[str]]
    """The entries that Ceph, OVN and Incus still have for the old machine, by role."""

    @property
    def reserves(self) -> tuple[str, ...]:
        """The host, whose instances this operation moves itself, and whose absence is no reason for an alert."""
        return (reserved.host(self.node.name),)

    async def run(self, session: Session) -> Report:
        """Check the new machine and then replace the host. Nothing is changed if the check fails."""
        topology, roles = session.cluster.topology, session.roles
        await check_new_host(roles, self.node, session.cluster)
        return await Parts(
            session, [remove_member_steps(roles, self.node), rebuild_steps(topology, roles, self.node)]
        ).run()

    def as_json(self) -> dict[str, Any]:
        """Return the node and the entries that were removed from the cluster, for the JSON report."""
        return {"node": self.node.name, "forgotten": dict(self.stale)}
