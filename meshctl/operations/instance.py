"""The steps of `instance restart` and `instance delete`."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.engine.events import Report
from meshctl.engine.steps import for_cluster, host_step, with_healing
from meshctl.errors import CommandError, HostError, RefusedError, UsageError
from meshctl.operations import aborted_volumes
from meshctl.operations.disk_watchers import watchers
from meshctl.operations.operation import Operation, Session, Steps
from meshctl.roles.incus_instances import changes, growth
from meshctl.roles.incus_instances.refusals import refuse
from meshctl.roles.incus_instances.survey import read_instances, read_survey
from meshctl.services.incus import MARK, ports
from meshctl.services.incus.unanswered import is_unanswered, unanswered_error
from meshctl.topology import Topology
from meshctl.topology.instances import Entry, entries

Json = Any
_DELETE_TIMEOUT = 1800.0


def configured_entry(topology: Topology, name: str) -> Entry | None:
    """Return the entry of the instance NAME or PROJECT/NAME, if the topology has one."""
    return next((one for one in entries(topology.incus.instances) if str(one) == name.removeprefix("default/")), None)


async def find_instance(cluster: Cluster, entry: Entry) -> Json:
    """Return one of the owner's instances.

    Raises UsageError if it is missing, RefusedError if it is meshctl's, and HostError if its member does not answer.
    """
    found = await read_instances(cluster.leader)
    if str(entry) not in found:
        raise UsageError(f"there is no instance {entry}", advice=f"Instances: {', '.join(found) or 'none'}.")
    if is_unanswered(found[str(entry)]):
        raise unanswered_error(str(entry), found[str(entry)]["location"])
    if MARK in (found[str(entry)]["config"] or {}):
        raise RefusedError(cluster.leader.name, f"{entry} is part of the cluster itself", advice="Check the name.")
    return found[str(entry)]


@dataclass
class ChangeInstance(Operation):
    """The operation that does `work` on one instance, from the first host that answers. `verb` names its step."""

    verb: str
    entry: Entry
    work: Callable[[Entry, Cluster], Awaitable[None]]

    async def run(self, session: Session) -> Report:
        """Run the step. Healing leaves the instance alone meanwhile."""
        if session.resumed and self.verb == "delete" and await _is_deleted(session.cluster, self.entry):
            return await Steps([]).run(session)
        work, shown = for_cluster(partial(self.work, self.entry)), f"{self.verb} {self.entry}"
        step = host_step(session.cluster.first_node, self.verb, work, shown=shown)
        return await Steps([with_healing(step, str(self.entry))]).run(session)


async def _is_deleted(cluster: Cluster, entry: Entry) -> bool:
    return str(entry) not in await read_instances(cluster.leader)


async def restart_instance(entry: Entry, cluster: Cluster) -> None:
    """Stop an instance, apply its entry if the topology has one, start it, and wait for its port."""
    host, instance = cluster.leader, await find_instance(cluster, entry)
    survey = await read_survey(host) if configured_entry(cluster.topology, str(entry)) else None
    if survey:
        refuse(cluster, [entry], survey)
    await _stop_and_recover(cluster, entry, instance)
    try:
        if survey:
            await changes.update(host, cluster, entry, survey.with_stopped(entry))
    finally:  # If Incus rejects the change, the instance runs again with its old settings.
        await changes.start(host, entry)
    if growth.unfinished_disks(instance):
        await growth.finish(host, cluster, entry)
    if entry.section.port:
        what, timeout = f"port {entry.section.port} of {entry}", cluster.topology.timeouts.packages
        await host.until(what, lambda: ports.why_closed(cluster, entry), timeout=timeout, every=2)


async def _stop_and_recover(cluster: Cluster, entry: Entry, instance: Json) -> None:
    home = cluster.member(instance["location"])
    aborted = await aborted_volumes.find_volumes(home, str(entry))
    if instance["status"] != "Stopped":
        await changes.require_unique_addresses(cluster.leader, entry, RefusedError)
        try:
            await changes.stop(cluster.leader, entry, instance, f"restart {entry}")
        except HostError:  # Incus cannot clean up on a read-only file system, although the instance has stopped.
            if not aborted or (await find_instance(cluster, entry))["status"] != "Stopped":
                raise
    if aborted:
        await aborted_volumes.recover_volumes(home, aborted)


async def delete_instance(entry: Entry, cluster: Cluster) -> None:
    """Delete an instance with its root disk and snapshots. Its other volumes are kept."""
    host, instance = cluster.leader, await find_instance(cluster, entry)
    protection = "security.protection.delete"
    if (instance.get("expanded_config") or {}).get(protection, "").lower() in {"true", "1", "yes", "on"}:
        advice = f"On a host, run `{' '.join(entry.command('config', 'set'))} {protection}=false` first."
        raise RefusedError(host.name, f"{entry} is protected against deletion", advice=advice)
    if instance["status"] == "Running" and _attached_volumes(instance) and not instance["ephemeral"]:
        await changes.stop(host, entry, instance, "its volumes must be left in a clean state")
    await _force_deletion(cluster, entry, instance)
    for pool, name in _attached_volumes(instance):
        command = f"incus storage volume delete {pool} {name} --project {entry.project}"
        cluster.note(f"the volume {name} is kept; `{command}` deletes it")


async def _force_deletion(cluster: Cluster, entry: Entry, instance: Json) -> None:
    host = cluster.leader
    try:
        await host.run(entry.command("delete", "--force"), reason=f"delete {entry}", timeout=_DELETE_TIMEOUT)
    except CommandError as error:
        if "still has watchers" in error.stderr and (clients := [one async for one in watchers(cluster, instance)]):
            advice = (
                "On that host, end the program that uses the image (`pgrep -af 'rbd|qemu'`), or unmap it if "
                "`rbd device list` shows it. Then run the same command again."
            )
            raise HostError(host.name, f"{entry} is in use: {', and '.join(clients)}", advice=advice) from error
        raise


def _attached_volumes(instance: Json) -> list[tuple[str, str]]:
    devices = (instance["devices"] or {}).values()
    return [(one["pool"], one["source"].partition("/")[0]) for one in devices if {"pool", "source"} <= one.keys()]
