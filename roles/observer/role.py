"""Run the observer (`meshctl/agent/observer/`) on every host."""

from collections.abc import Iterator, Mapping
from typing import ClassVar

from meshctl.agent.observer.peers import PORT
from meshctl.agent.observer.record import FILE, UNIT
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host
from meshctl.services.observations import Observation, read_observation
from meshctl.services.observer.files import observer_files
from meshctl.services.systemd import agent, resident
from meshctl.topology import Node

from . import issues


class ObserverRole(Role):
    """The role whose service publishes the record that `status`, `doctor`, the alerts and `why` read."""

    name: ClassVar[str] = "observer"
    summary: ClassVar[str] = "every host measures what its instances get, and bypasses parts that hang"
    needs: ClassVar[frozenset[str]] = frozenset({"agent", "incus_network", "incus_storage"})
    carries: ClassVar[bool] = False
    disturbs_host: ClassVar[bool] = False
    poll: ClassVar[float] = 1.0

    def render(self, node: Node) -> Files:
        """Return the unit and its settings."""
        return observer_files(self.topology, node)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Start the service."""
        cluster.harmless()
        await agent.run_service(host, UNIT, self.render(node))

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each record is complete, and has no fault that would make maintenance unsafe."""
        seen = await cluster.each(lambda _node, host: read_observation(self.topology, host))
        resident.note_missing(cluster, UNIT, {name: one.installed for name, one in seen.items()})
        faults = (one for one in issues.findings(self.topology, seen) if one.issue not in issues.BESIDE_MAINTENANCE)
        return [*(Problem(one.host, one.evidence, "", "", one.command, one.fix) for one in faults), *gaps(seen)]


def gaps(seen: Mapping[str, Observation]) -> Iterator[Problem]:
    """Yield a problem for everything that a running observer cannot observe."""
    records = {name: one.record for name, one in seen.items() if one.record}
    for name, record in records.items():
        for subject, reason in record.unknown.items():
            yield Problem(name, f"the observer cannot check {subject}", "a current reading", reason, f"cat {FILE}")
        if unheard := ", ".join(sorted(records.keys() - {name, *record.figures.get("heard", records)})):
            what, advice = "a faulty disk or uplink would not be bypassed", f"Let UDP port {PORT} pass in the mesh."
            yield Problem(name, what, "the measurements of all hosts", f"none from {unheard}", f"cat {FILE}", advice)
