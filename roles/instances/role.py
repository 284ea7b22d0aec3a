"""The `instances` role enables and monitors live migration, and assigns instances to hosts by free memory."""

import asyncio
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import ClassVar

from meshctl.agent.instances import conflicts
from meshctl.agent.instances.inventory import Inventory
from meshctl.agent.instances.marks import APART
from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host
from meshctl.host.managed import HEADER
from meshctl.services import incus as incusapi
from meshctl.services.incus import member_duties, virtualization
from meshctl.services.incus.database import read_inventory
from meshctl.services.incus.reservation import reservation
from meshctl.services.systemd import resident
from meshctl.services.systemd.units import Unit, units
from meshctl.services.together import together
from meshctl.topology import Node, Topology

from . import cpu_model, default_profile, live_default, membership, migration_limit, presence, service
from .host_needs import unmet_needs

SCRIPTLET = "instances.placement.scriptlet"

_PROGRAM = Path(__file__).with_name("placement.star").read_text()


@dataclass(frozen=True, slots=True)
class HostFacts:
    """The state of this role's services on one host, and the host's support for virtual machines."""

    guard: Unit
    support: virtualization.Support
    runs_vms: bool
    shutdown: Unit
    running: frozenset[str] = frozenset()
    """The directory names of the instances that have processes on the host."""
    oversized: Mapping[str, int] = field(default_factory=dict)
    """The instance ports whose MTU is too large for the cables. Only `status` collects this field and the next."""
    unmet: tuple[Problem, ...] = ()
    """The problems that would prevent an instance from starting on the host."""


class InstancesRole(Role):
    """The role that sets up instance placement and live migration, without changing or restarting any instance."""

    name: ClassVar[str] = "instances"
    summary: ClassVar[str] = "instances are placed by free memory, and live migration is enabled and monitored"
    needs: ClassVar[frozenset[str]] = frozenset({"agent", "incus_network", "incus_storage"})
    """The last two also change the Incus configuration or default profile, and Incus may lose one of two changes."""
    carries: ClassVar[bool] = False
    poll: ClassVar[float] = 0.5

    _cpu_changes: Mapping[str, str]
    _new_limit: str | None

    def render(self, node: Node) -> Files:
        """Return the systemd units of the migration monitor and the shutdown service."""
        return {**service.files(self.topology, node), **service.shutdown_files(self.topology, node)}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install and start the services. On the first host, also apply the cluster-wide Incus settings."""
        cluster.harmless()
        await together(
            member_duties.configure_scheduling(node, host),
            service.install(self.topology, node, host),
            self._read_migration_changes(node, host, cluster),
        )
        if not node.runs_instances:
            await membership.purge_name(node, cluster)
        if node == self.topology.nodes[0]:
            await self._configure(host, cluster)

    @property
    def _migrates(self) -> bool:
        return self.topology.incus.virtual_machines and not self.topology.is_single_host

    async def _read_migration_changes(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Read what `_configure` needs for live migrations, in the same round trips as the services' state."""
        if node == self.topology.nodes[0] and self._migrates:
            self._cpu_changes, self._new_limit = await asyncio.gather(
                cpu_model.read_changes(host, cluster), migration_limit.read_change(host, cluster)
            )

    async def _configure(self, host: Host, cluster: Cluster) -> None:
        config = await incusapi.read(host, "/1.0", incusapi.config)
        for key, value in changed_settings(self.topology, config).items():
            reason = "place instances according to free memory and incus.keep_apart"
            await host.run(["incus", "config", "set", f"{key}=-"], stdin=value.encode(), reason=reason)
        if self.topology.incus.keep_apart and _has_own_scriptlet(self.topology, config):
            cluster.note(
                f"a custom {SCRIPTLET} chooses the host for new instances, "
                "so incus.keep_apart applies only to migrations"
            )
        if self.topology.instance_hosts != self.topology.nodes and _has_own_scriptlet(self.topology, config):
            cluster.note(f"with a custom {SCRIPTLET}, `--target` can put an instance on a host that should run none")
        await default_profile.ensure_boot_priority(host, cluster)
        if self._migrates and live_default.DONE not in config:
            await live_default.enable_live_migration(host, cluster)
        if self._migrates:
            await cpu_model.apply_changes(host, self._cpu_changes)
            await migration_limit.apply_change(host, cluster, self._new_limit)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every host has published its memory and can start instances, including VMs if it has KVM."""
        hosts, inventory, unmet = await asyncio.gather(
            cluster.each(read_host_facts),
            read_inventory(cluster.leader),
            cluster.each(partial(unmet_needs, self.topology)),
        )
        resident.note_missing(cluster, service.UNIT, {name: one.guard.installed for name, one in hosts.items()})
        if not any(one.guard.installed for one in hosts.values()):
            return []
        for instance, conflict in conflicts.of_running(inventory):
            cluster.note(f"{instance} would not start again, because {conflict}")
        return [
            problem
            for node in self.topology.nodes
            for problem in (*unmet[node.name], *problems(self.topology, node, hosts[node.name], inventory))
        ]


async def read_host_facts(_node: Node, host: Host) -> HostFacts:
    """Query a host for the state of this role's services, its support for VMs and its running instances."""
    seen, support, runs_vms, running = await asyncio.gather(
        units(host, service.UNIT, service.SHUTDOWN_UNIT, files=False),
        virtualization.read_support(host),
        incusapi.read(host, "/1.0", virtualization.incus_runs_vms),
        presence.running_on(host),
    )
    return HostFacts(seen[service.UNIT], support, runs_vms, seen[service.SHUTDOWN_UNIT], running)


def problems(topology: Topology, node: Node, facts: HostFacts, inventory: Inventory) -> Iterator[Problem]:
    """Yield the problems with one host's migration monitor, shutdown service and support for virtual machines."""
    capacity = inventory.members[node.name].capacity if node.name in inventory.members else None
    bootstrap = bootstrap_first("Run bootstrap to start meshctl-instances.service.")
    if not facts.guard.active:
        yield Problem(
            node.name,
            "the service that monitors live migrations is not running",
            f"{service.UNIT} active",
            facts.guard.state,
            service.JOURNAL,
            bootstrap,
        )
    elif capacity is None or capacity.reserved != reservation(topology, node).of(capacity.total):
        what = "the host's memory capacity is missing or out of date in Incus"
        expected = "a memory reservation that matches the topology"
        yield Problem(node.name, what, expected, str(capacity or "nothing"), service.JOURNAL, bootstrap)
    if facts.shutdown.enabled and not facts.shutdown.runs:
        what, expected = "at shutdown, instances would not be stopped before Ceph", f"{service.SHUTDOWN_UNIT} active"
        shown = f"systemctl status {service.SHUTDOWN_UNIT}"
        yield Problem(
            node.name, what, expected, facts.shutdown.state, shown, bootstrap_first("Run bootstrap to start the unit.")
        )
    if not node.runs_instances:
        if (member := inventory.members.get(node.name)) and member.scheduler != "manual":
            what, shown = "Incus may place instances on this host", f"incus cluster get {node.name} scheduler.instance"
            yield Problem(
                node.name,
                what,
                "manual",
                member.scheduler,
                shown,
                bootstrap_first("Run bootstrap to correct the setting."),
            )
    elif topology.incus.virtual_machines and facts.support.kvm and facts.support.firmware and not facts.runs_vms:
        yield Problem(
            node.name,
            "Incus cannot run virtual machines, although the host has KVM and UEFI firmware",
            "the qemu driver",
            "only lxc",
            "journalctl -u incus -g 'not operational|QEMU'",
            "Fix the error in the Incus journal, then run `systemctl restart incus`; instances keep running. "
            "To run only containers, set `incus: {virtual_machines: false}` in the topology.",
            final=True,
            blocks_starts=True,
        )


def changed_settings(topology: Topology, config: Mapping[str, str]) -> dict[str, str]:
    """Return the Incus settings that must change to place instances by free memory and apply `incus.keep_apart`.

    A placement scriptlet that the administrator has set is kept.
    """
    groups = [[name if "/" in name else f"default/{name}" for name in group] for group in topology.incus.keep_apart]
    wanted = {APART: json.dumps(groups) if groups else ""}
    if not _has_own_scriptlet(topology, config):
        wanted[SCRIPTLET] = f"# {HEADER}\nAPART = {json.dumps(groups)}\n\n{_PROGRAM}"
    return {key: value for key, value in wanted.items() if config.get(key, "") != value}


def _has_own_scriptlet(topology: Topology, config: Mapping[str, str]) -> bool:
    """Return whether the administrator has configured a custom placement scriptlet."""
    return SCRIPTLET in topology.incus.config or not config.get(SCRIPTLET, f"# {HEADER}").startswith(f"# {HEADER}")
