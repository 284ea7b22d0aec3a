"""The smoke role runs last and tests that instances on every host reach each other, the gateway and Ceph."""

import asyncio
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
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
    """The role that runs the smoke test if an earlier role changed something or the configuration is still untested."""

    name: ClassVar[str] = "smoke"
    summary: ClassVar[str] = "test instances on all hosts reach the uplink, Ceph and, at full MTU, each other"
    needs: ClassVar[frozenset[str]] = frozenset({"incus_storage", "incus_network", "instances"})
    scope: ClassVar[Scope] = Scope.CLUSTER
    action: ClassVar[str] = "run the smoke test"

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Run the smoke test, remove everything that it created, and record in Incus that this configuration passed.

        Raise WaitError with the pairs of instances that cannot reach each other. The instances are then kept for
        inspection until the next run. Raise RefusedError if a user's project has the name of the test project.
        """
        del node
        wanted = digest(self.topology)
        config, route = await asyncio.gather(
            incusapi.read(host, "/1.0", incusapi.config), machine.choose_route(cluster)
        )
        records = {RECORD: wanted, **({VM_RECORD: f"{wanted} {route}"} if route else {})}
        if records.items() <= config.items() and not cluster.changed():
            return
        if config.get(VM_RECORD) == records.get(VM_RECORD) and not _changes_machines(cluster):
            route = None
        # Clear the records first. Otherwise an interrupted or failed test would count as passed, and its instances
        # would never be removed.
        if void := {key: "" for key in (RECORD, *([VM_RECORD] if route else [])) if key in config}:
            await incusapi.change(
                host,
                "PATCH",
                "/1.0",
                {"config": void},
                reason="clear the previous result before repeating the smoke test",
            )
        test = Instances(self.topology, cluster, route)
        await test.remove_leftovers()
        await together(test.run(), ceph.check(self.topology, cluster))
        await test.remove()
        await incusapi.change(
            host, "PATCH", "/1.0", {"config": records}, reason="the smoke test passed for this configuration"
        )

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that Incus has a record of a passed test for this configuration, without starting any instance."""
        host, wanted = cluster.leader, digest(self.topology)
        seen = await incusapi.read(host, "/1.0", parse.record)
        if seen == wanted:
            return []
        what = "the smoke test has not passed for this configuration"
        advice = bootstrap_first(f"`meshctl bootstrap {self.topology.source}` runs the test.")
        return [Problem(host.name, what, wanted, seen or "no record", f"incus config get {RECORD}", advice, final=True)]


def _changes_machines(cluster: Cluster) -> bool:
    """Return whether this run changed Incus or its packages, in which case the slow VM test must be repeated."""
    return any(step.partition("@")[0] in {"incus", "incus_packages"} for step in cluster.changed())
