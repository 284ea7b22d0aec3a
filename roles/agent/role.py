"""Install the agent's archive, and run the service that kills containers which another host has taken over."""

from typing import ClassVar

from meshctl.agent.observer import record
from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.services.observer.files import observer_files
from meshctl.services.systemd import agent, healer, resident
from meshctl.services.systemd.removal import stop
from meshctl.services.systemd.units import units
from meshctl.services.templates import environment
from meshctl.topology import Node

UNIT = "meshctl-strays.service"


class AgentRole(Role):
    """The role on which all roles depend that run a service of the agent."""

    name: ClassVar[str] = "agent"
    summary: ClassVar[str] = "meshctl's programs are on every host; containers that run elsewhere now are killed"
    needs: ClassVar[frozenset[str]] = frozenset({"incus"})
    carries: ClassVar[bool] = False

    def render(self, node: Node) -> Files:
        """Return the unit. The archive is not text, and does not depend on the topology."""
        command = agent.command(self.topology, "watch-strays", node.name)
        template = environment(__package__).get_template("strays.service.j2")
        unit = template.render(command=command, watchdog=resident.watchdog_settings(self.topology))
        return {resident.unit_file(UNIT): text(unit)}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Write the archive and start the service.

        An installed observer is updated here. Its own role waits for Ceph to be healthy, which Ceph is not while the
        observer of release 0.4.0 keeps a recovered disk down.

        A healing agent without the lease is stopped here, so that none is left when the first new one starts.
        """
        cluster.harmless()
        if await healer.lacks_lease(host):
            await stop(host, healer.UNIT, reason="this healing agent is too old to work beside the new one")
        await agent.run_service(host, UNIT, {**agent.files(), **self.render(node)})
        await agent.update_service(host, record.UNIT, observer_files(self.topology, node))

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that the service runs."""
        states = await cluster.each(lambda _node, host: units(host, UNIT, files=False))
        resident.note_missing(cluster, UNIT, {name: seen[UNIT].installed for name, seen in states.items()})
        what, advice = (
            "containers that another host takes over would keep running",
            bootstrap_first("Run bootstrap to start the unit."),
        )
        return [
            Problem(name, what, f"{UNIT} active", unit.state, f"journalctl -u {UNIT}", advice, unit=UNIT)
            for name, seen in states.items()
            if (unit := seen[UNIT]).installed and not unit.active
        ]
