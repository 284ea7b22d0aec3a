"""Manage the instances in `incus.instances`. The role never restarts, rebuilds or deletes an instance."""

from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.contract.role import Problem, Role, Scope
from meshctl.errors import CommandError, HostError, HostsError
from meshctl.host.base import Host
from meshctl.services.incus import unanswered, virtualization
from meshctl.topology import Node, Topology
from meshctl.topology.instances import Entry, entries

from . import changes, checks, growth, hardware, health_checks, shared_volumes
from .differences import kept_tpms
from .refusals import refuse
from .renaming import unanswered_former_entry
from .survey import IMAGE, Survey, marked_instances, read_instances, read_survey

_NOT_FOUND = 127
"""The exit status of a shell for a command that is not installed."""


class IncusInstancesRole(Role):
    """The role for the owner's containers and virtual machines."""

    name: ClassVar[str] = "incus_instances"
    summary: ClassVar[str] = "the containers and virtual machines in the topology run and answer"
    needs: ClassVar[frozenset[str]] = frozenset({"incus_ui", "incus_images", "lan", "shares", "smoke"})
    scope: ClassVar[Scope] = Scope.CLUSTER
    disturbs_host: ClassVar[bool] = False
    workload: ClassVar[bool] = True
    poll: ClassVar[float] = 2.0

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._entries = entries(topology.incus.instances)
        self._booting = False

    def is_in_topology(self) -> bool:
        """Return whether the topology has instances, or a health check that waits for instances."""
        return bool(self._entries) or any(health_checks.checked_balancers(self.topology))

    async def list_creations(self, cluster: Cluster) -> list[str]:
        """Name the instances that do not exist yet."""
        found = await answer_or_error(read_instances(cluster.leader))
        without_incus = isinstance(found, CommandError) and found.status == _NOT_FOUND
        doubt = " unless it exists" if isinstance(found, HostError) and not without_incus else ""
        new = [entry for entry in self._entries if isinstance(found, HostError) or str(entry) not in found]
        limits = dict(hardware.limits(self.topology))
        return [
            f"The {entry.section.type.replace('-', ' ')} {entry} will be created from {source}{doubt}"
            + "".join(f"; {one}" for one in (limits.get(str(entry)), await _firmware_note(cluster, entry)) if one)
            for entry in new
            if (source := entry.section.image or entry.section.iso)
        ]

    async def prepare(self, cluster: Cluster) -> None:
        """Find out whether this run starts an instance whose port it must wait for."""
        if awaited := [str(one) for one in self._entries if one.section.port and one.section.running]:
            found = await read_instances(cluster.leader)
            self._booting = any(name not in found or found[name]["status"] != "Running" for name in awaited)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Create, update and start the instances in boot order. One that fails does not hold up the others."""
        del node
        if not self._entries:
            await _report_removed(host, cluster)
            await health_checks.turn_on(host, cluster)
            return
        survey = await read_survey(host)
        refuse(cluster, self._entries, survey)
        await _report_removed(host, cluster)  # After the refusals, so that it never offers to delete a renamed entry.
        errors = []
        for entry in shared_volumes.in_creation_order(self.topology, self._entries, survey.instances):
            cluster.progress(str(entry))
            try:
                await _converge(host, cluster, entry, survey)
            except HostError as error:
                errors.append(error)
        if errors:
            raise errors[0] if len(errors) == 1 else HostsError(errors)
        await health_checks.turn_on(host, cluster)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each instance matches its entry, runs, and accepts connections on its port."""
        return await checks.problems(cluster, await read_survey(cluster.leader)) if self._entries else []

    def gate_timeout(self) -> float:
        """Allow time for cloud-init to install packages if this run starts an instance."""
        return self.topology.timeouts.packages if self._booting else super().gate_timeout()


async def _firmware_note(cluster: Cluster, entry: Entry) -> str:
    if not entry.section.windows or entry.section.config.get("security.secureboot") == "false":
        return ""
    argv = ["grep", "-rqsF", "--include=*VARS*", "Windows UEFI CA 2023", *virtualization.FIRMWARE]
    return "" if (await cluster.leader.query(argv, ok=None)).ok else virtualization.OLD_CERTIFICATES


async def _converge(host: Host, cluster: Cluster, entry: Entry, survey: Survey) -> None:
    section, instance = entry.section, survey.instances.get(str(entry))
    if instance is None:
        await _require_no_rename(host, cluster, entry, survey)
        await changes.create(host, cluster, entry, survey)
    elif survey.is_unanswered(str(entry)):
        cluster.note(f"the entry {entry} is not applied, because Incus on {instance['location']} does not answer")
        return
    elif instance["status"] == "Error":  # Its process does not respond, which the gate reports.
        return
    else:
        await _update(host, cluster, entry, survey)
    if section.running and (instance is None or instance["status"] in {"Stopped", "Frozen"}):
        await changes.start(host, entry)
    if instance and growth.unfinished_disks(instance):
        await growth.finish(host, cluster, entry)


async def _update(host: Host, cluster: Cluster, entry: Entry, survey: Survey) -> None:
    section, instance = entry.section, survey.instances[str(entry)]
    if not section.running and instance["status"] != "Stopped":
        await changes.stop(host, entry, instance, f"{entry} has `running: false`")
        survey = survey.with_stopped(entry)
    if waiting := await changes.update(host, cluster, entry, survey):
        cluster.note(". ".join(checks.restart_notice(cluster, entry, waiting)))
    for name in kept_tpms(cluster, entry, instance):
        removal = " ".join([*entry.command("config", "device", "remove"), name])
        cluster.note(f"{entry} keeps its TPM, whose keys may unlock its disks; `{removal}` destroys them")
    if section.image and (image := instance["config"].get(IMAGE, section.image)) != section.image:
        cluster.note(f"{entry} was created from {image}, and is not rebuilt from {section.image}")


async def _require_no_rename(host: Host, cluster: Cluster, entry: Entry, survey: Survey) -> None:
    """Raise HostError if a new entry may be the new name of an instance whose member does not answer."""
    if not any(map(survey.is_unanswered, survey.instances)):
        return
    if former := unanswered_former_entry(cluster.topology, entry, survey, await marked_instances(host)):
        member = survey.instances[former]["location"]
        message = f"{entry} is not created, because the removed entry {former} may have its address"
        raise HostError(member, f"{message}, and Incus on {member} does not answer", advice=unanswered.ADVICE)


async def _report_removed(host: Host, cluster: Cluster) -> None:
    """Add a note for each instance that still exists although its entry was removed."""
    configured = set(map(str, entries(cluster.topology.incus.instances)))
    removed = {str(one) for old in cluster.earlier for one in entries(old.incus.instances)} - configured
    if removed:
        removed &= (await read_instances(host)).keys()
    for name in sorted(removed.union(await marked_instances(host)) - configured):
        command = f"meshctl instance delete {cluster.topology.source} {name}"
        cluster.note(f"the topology no longer has the instance {name}; it is kept until you run `{command}`")
