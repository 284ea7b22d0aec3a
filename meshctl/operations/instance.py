"""The steps of `instance restart` and `instance delete`."""

from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.engine.events import Step
from meshctl.engine.steps import for_cluster, host_step, with_healing
from meshctl.errors import CommandError, HostError, RefusedError, UsageError
from meshctl.operations.disk_watchers import watchers
from meshctl.roles.incus_instances import changes
from meshctl.roles.incus_instances.refusals import refuse
from meshctl.roles.incus_instances.survey import read_instances, read_survey
from meshctl.services.incus import MARK, ports
from meshctl.topology import Topology
from meshctl.topology.instances import Entry, entries

Json = Any
_DELETE_TIMEOUT = 1800.0


def configured_entry(topology: Topology, name: str) -> Entry | None:
    """Return the entry of the instance NAME or PROJECT/NAME, if the topology has one."""
    return next((one for one in entries(topology.incus.instances) if str(one) == name.removeprefix("default/")), None)


async def find_instance(cluster: Cluster, entry: Entry) -> Json:
    """Return one of the owner's instances. Raises UsageError if it is missing, and RefusedError if it is meshctl's."""
    found = await read_instances(cluster.leader)
    if str(entry) not in found:
        raise UsageError(f"there is no instance {entry}", advice=f"Instances: {', '.join(found) or 'none'}.")
    if MARK in (found[str(entry)]["config"] or {}):
        raise RefusedError(cluster.leader.name, f"{entry} is part of the cluster itself", advice="Check the name.")
    return found[str(entry)]


def restart_step(topology: Topology, entry: Entry) -> Step:
    """Return the step that stops an instance, applies its entry, starts it and waits for its port."""

    async def restart(cluster: Cluster) -> None:
        host, instance = cluster.leader, await find_instance(cluster, entry)
        survey = await read_survey(host)
        refuse(cluster, [entry], survey)
        if instance["status"] != "Stopped":
            await changes.require_unique_addresses(host, entry, RefusedError)
            await changes.stop(host, entry, instance, f"restart {entry}")
        try:
            await changes.update(host, cluster, entry, survey.with_stopped(entry))
        finally:  # If Incus rejects the change, the instance runs again with its old settings.
            await changes.start(host, entry)
        if entry.section.port:
            what, timeout = f"port {entry.section.port} of {entry}", topology.timeouts.packages
            await host.until(what, lambda: ports.why_closed(cluster, entry), timeout=timeout, every=2)

    step = host_step(topology.nodes[0], "restart", for_cluster(restart), shown=f"restart {entry}")
    return with_healing(step, str(entry))


def delete_step(topology: Topology, entry: Entry) -> Step:
    """Return the step that deletes an instance with its root disk and snapshots. Its other volumes are kept."""

    async def delete(cluster: Cluster) -> None:
        host, instance = cluster.leader, await find_instance(cluster, entry)
        protection = "security.protection.delete"
        if (instance.get("expanded_config") or {}).get(protection, "").lower() in {"true", "1", "yes", "on"}:
            advice = f"On a host, run `{' '.join(entry.command('config', 'set'))} {protection}=false` first."
            raise RefusedError(host.name, f"{entry} is protected against deletion", advice=advice)
        if instance["status"] == "Running" and _attached_volumes(instance) and not instance["ephemeral"]:
            await changes.stop(host, entry, instance, "its volumes must be left in a clean state")
        await _delete_instance(cluster, entry, instance)
        for pool, name in _attached_volumes(instance):
            command = f"incus storage volume delete {pool} {name} --project {entry.project}"
            cluster.note(f"the volume {name} is kept; `{command}` deletes it")

    step = host_step(topology.nodes[0], "delete", for_cluster(delete), shown=f"delete {entry}")
    return with_healing(step, str(entry))


async def _delete_instance(cluster: Cluster, entry: Entry, instance: Json) -> None:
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
