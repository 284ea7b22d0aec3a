"""Run the service (`meshctl/agent/healing/`) that takes over the instances of a lost host and later moves them back."""

from typing import ClassVar

from meshctl.agent.healing.states import HealingState
from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import RefusedError
from meshctl.host.base import Files, Host, text
from meshctl.services.network.lan_addresses import lan_addresses
from meshctl.services.systemd import agent, resident
from meshctl.services.systemd.healer import UNIT, lacks_lease
from meshctl.services.systemd.removal import present_anywhere
from meshctl.services.templates import environment
from meshctl.topology import Node, bracketed

from .returning import wait_for_returning_hosts
from .service import state

JOURNAL = f"journalctl -u {UNIT}"
_ADVICE = {
    HealingState.STOPPED: bootstrap_first("Run bootstrap to start the agent."),
    HealingState.STARTING: "Check that Incus and the Ceph monitors respond; the agent needs both.",
    HealingState.SILENT: (
        f"systemd restarts a silent agent by itself. If this lasts, run `systemctl restart {UNIT}` there."
    ),
}


class HealingRole(Role):
    """The role that runs the healing agent on every host.

    Healing is enabled if the cluster can survive the loss of a host, unless `incus.healing` overrides that.
    """

    name: ClassVar[str] = "healing"
    summary: ClassVar[str] = "a lost host is fenced, and its instances on Ceph start on the other hosts"
    needs: ClassVar[frozenset[str]] = frozenset({"agent", "ceph_mon"})
    poll: ClassVar[float] = 0.5

    def is_in_topology(self) -> bool:
        """Return whether healing is enabled."""
        return self.topology.heals

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has the agent."""
        return await present_anywhere(cluster, resident.unit_file(UNIT))

    def render(self, node: Node) -> Files:
        """Return the systemd unit."""
        if not self.topology.heals:
            return {}
        ports = self.topology.ovn.northbound_port, self.topology.ovn.southbound_port
        delay = self.topology.incus.healing_delay
        lan = (f"{name}={address}" for name, address in lan_addresses(self.topology, node).items())
        command = agent.command(self.topology, "heal", node.name, bracketed(node.loopback), delay, *ports, *lan)
        template = environment(__package__).get_template("healing.service.j2")
        resume = agent.command(self.topology, "resume-after-stop", "${SERVICE_RESULT}")
        unit = template.render(command=command, resume=resume, watchdog=resident.watchdog_settings(self.topology))
        return {resident.unit_file(UNIT): text(unit)}

    async def foresee(self, cluster: Cluster) -> None:
        """Wait for recovering hosts to return to service before meshctl takes the cluster lock.

        A host cannot return to service while meshctl holds the lock, so the Incus health check would wait for it in
        vain.
        """
        if self.topology.heals:
            await wait_for_returning_hosts(cluster)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Start the agent, or remove it if healing is disabled."""
        if not self.topology.heals:
            await agent.remove_service(host, UNIT, reason="healing is off")
            return
        await self._refuse_beside_old_agents(cluster)
        if await agent.run_service(host, UNIT, self.render(node)) and node == self.topology.nodes[0]:
            cluster.note(
                "when a host is lost, its instances on Ceph start on the other hosts; "
                "`incus: {healing: false}` switches that off"
            )

    async def _refuse_beside_old_agents(self, cluster: Cluster) -> None:
        """Raise RefusedError if a host that this run leaves out has an agent without the lease.

        The role `agent` has stopped such agents on the other hosts.
        """
        for node in self.topology.nodes:
            if node.name not in self.selected_nodes and await lacks_lease(cluster.host(node)):
                raise RefusedError(
                    node.name,
                    "the host's healing agent is from meshctl 0.3.0 or earlier, and cannot work beside the new one",
                    advice="Run bootstrap for all hosts, without --node.",
                )

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every agent is running and has read the state of both Incus and Ceph."""
        states = await cluster.each(lambda _node, host: state(host)) if self.topology.heals else {}
        return [problem for name, status in states.items() for problem in problems(name, *status)]


def problems(host: str, word: HealingState, why: str) -> list[Problem]:
    """Return a problem if the host's agent is not running, is still starting, or hangs."""
    if not (advice := _ADVICE.get(word)):
        return []
    what, seen = "the host cannot take over instances", why or "the agent is not running"
    unit = UNIT if word is HealingState.STOPPED else ""
    problem = Problem(host, what, "an active healing agent", seen, JOURNAL, advice, unit=unit)
    return [problem if word is HealingState.STARTING else problem.with_alert("healing-stopped", host=host)]
