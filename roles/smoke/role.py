"""The last gate: instances on every host reach each other, the uplink's gateway, and Ceph."""

import asyncio
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.together import together
from meshctl.topology import Node

from . import ceph, machine, parse
from .instances import Instances
from .plan import RECORD, VM_RECORD, digest


class SmokeRole(Role):
    """Runs the test when this run changed something below it, or when this configuration never passed it."""

    name: ClassVar[str] = "smoke"
    summary: ClassVar[str] = "an instance on every host reaches the others at full MTU, the uplink and Ceph"
    needs: ClassVar[frozenset[str]] = frozenset({"incus_storage", "incus_network", "instances"})
    scope: ClassVar[Scope] = Scope.CLUSTER

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Test, remove everything the test made, and record in Incus that this configuration passed.

        Raises WaitError naming the pairs that can't reach each other; their instances stay for a look, and the next
        run removes them. RefusedError when a user has a project of the test's name.
        """
        del node
        wanted = digest(self.topology)
        config, route = await asyncio.gather(incusapi.read(host, "/1.0", incusapi.config), machine.route(cluster))
        records = {RECORD: wanted, **({VM_RECORD: f"{wanted} {route}"} if route else {})}
        if records.items() <= config.items() and not cluster.changed():
            return
        if config.get(VM_RECORD) == records.get(VM_RECORD) and not _changes_machines(cluster):
            route = None
        # Else a test that is killed now, or fails, would count as passed, and its instances would stay.
        if void := {key: "" for key in (RECORD, *([VM_RECORD] if route else [])) if key in config}:
            await incusapi.change(host, "PATCH", "/1.0", {"config": void}, reason="the smoke test is repeated")
        test = Instances(self.topology, cluster, route)
        await test.remove_leftovers()
        await together(test.run(), ceph.check(self.topology, cluster))
        await test.remove()
        await incusapi.change(
            host, "PATCH", "/1.0", {"config": records}, reason="the smoke test passed for this configuration"
        )

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """The test passed for this configuration; nothing is started."""
        host, wanted = cluster.leader, digest(self.topology)
        seen = await incusapi.read(host, "/1.0", parse.record)
        if seen == wanted:
            return []
        what = "the smoke test has not passed for this configuration"
        advice = f"`meshctl bootstrap {self.topology.source}` runs it."
        return [Problem(host.name, what, wanted, seen or "no record", f"incus config get {RECORD}", advice, final=True)]


def _changes_machines(cluster: Cluster) -> bool:
    """A virtual machine takes long to test, so that is repeated only after changes to Incus or its packages."""
    return any(step.partition("@")[0] in {"incus", "incus_packages"} for step in cluster.changed())
