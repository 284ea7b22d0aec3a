"""Set instances and their volumes aside under other names, so that a restore can take their places and addresses.

An instance is renamed after its volumes, and gives up its addresses last, so that an interrupted run can be repeated.
"""

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from meshctl.agent import database
from meshctl.agent.instances import marks, moving
from meshctl.backup.repository.stored import Stored
from meshctl.contract.backup import Lost, Saved
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError, HostsError, RefusedError, UsageError
from meshctl.host.base import Host
from meshctl.services.incus.database import execute

from . import restore_plan
from .catalog import Item
from .dependencies import attached_volumes
from .drafts import ImageToRestore, write_drafts
from .restoring import ADDRESS_KEYS, object_id

SUFFIX = "-old"
_SET_ASIDE = "user.meshctl.set-aside"
"""The key that marks an instance as the state before a rollback."""
_FIXED = ("ipv4.address", "ipv6.address", "hwaddr")
_LONGEST_NAME = 63
_SECONDS = 600.0


@dataclass(frozen=True)
class _Rollback:
    instance: Item
    """The instance as it is now, under its own name or, in a repeated run, under the new one."""
    name: str
    volumes: Sequence[Item]
    """The volumes that have yet to be renamed."""
    earlier_volumes: Sequence[Item]
    """The volumes that an interrupted run has renamed."""


async def plan_rollback(cluster: Cluster, chain: Sequence[Saved], only: Sequence[str]) -> Lost:
    """Return the plan for setting the selected instances aside. Raises RefusedError unless they can be restored."""
    archived = restore_plan.archived_items(chain[-1])
    instances = [one for one in restore_plan.selected_items(archived, only) if one.kind == "instance"]
    if not instances:
        raise UsageError("--roll-back needs an instance", advice="Name the instance with --only; its volumes follow.")
    existing, pools, drivers = await restore_plan.read_cluster(cluster)
    restorable = [
        one for one in archived if drivers.get(one.pool) != "cephfs" and one.body.get("content_type") != "iso"
    ]
    plans, needed, excluded = [], [], restore_plan.excluded_items(chain[-1])
    for one in instances:
        if present := _present_state(cluster, one, existing):
            volumes = [volume for volume in attached_volumes(one, restorable) if volume not in excluded]
            plans.append(plan := _plan(present, one.name, volumes, existing))
            needed += [one, *plan.volumes, *(volume for volume in volumes if volume not in existing)]
    _refuse_without_data(cluster, chain, needed, pools)
    renamed = [one for plan in plans for one in _renamed(plan)]
    _refuse_taken_names(cluster, renamed, existing)
    what = [f"{one} (its present state is kept as {one.name}{SUFFIX})" for one in renamed]
    disks = {one: restore_plan.saved_disks(chain, one, pools) for one in needed}
    return Lost(what, partial(_set_aside_all, plans, chain[-1], disks))


async def _fetch_first(cluster: Cluster, saved: Stored, disks: Mapping[Item, Sequence[ImageToRestore]]) -> None:
    """Download the disks while the instances still run, so that damage or a slow line does not keep them stopped."""
    if unread := await write_drafts(cluster, [saved], disks):
        raise HostsError([HostError(cluster.leader.name, f"{one} is unchanged: {why}") for one, why in unread.items()])
    for export in (one for one, own in disks.items() if not own):
        await saved.pipe(cluster, cluster.hosts.get(export.body["location"], cluster.leader), export.export, ["cat"])


def _aside(item: Item) -> Item:
    return replace(item, name=f"{item.name}{SUFFIX}")


def _renamed(plan: _Rollback) -> list[Item]:
    return [plan.instance, *plan.volumes] if plan.instance.name == plan.name else []


def _present_state(cluster: Cluster, archived: Item, existing: Mapping[Item, Item]) -> Item | None:
    """Return the instance that must give way, or None if the restore has nothing to replace."""
    current, earlier = existing.get(archived), existing.get(_aside(archived))
    if current and not restore_plan.is_unfinished(current):
        if current.body["ephemeral"] or current.body["status"] == "Error":
            why = "it is ephemeral" if current.body["ephemeral"] else "its host does not respond"
            advice = "Delete the instance or bring its host back, and run the same command again."
            raise RefusedError(cluster.leader.name, f"{current} cannot be set aside: {why}", advice=advice)
        return current
    return earlier if earlier and _SET_ASIDE in earlier.body["config"] else None


def _plan(instance: Item, name: str, volumes: Sequence[Item], existing: Mapping[Item, Item]) -> _Rollback:
    """Select the volumes that nothing else uses, because a rollback of a shared one would affect other instances."""
    own = f"/1.0/{instance.path}" + ("" if instance.project == "default" else f"?project={instance.project}")
    users = {one: set(one.body["used_by"] or ()) for one in existing.values() if one.kind == "volume"}
    pending = [one for one in volumes if one in users and users[one] <= {own} and instance.name == name]
    renamed = [_aside(one) for one in volumes if one not in pending and users.get(_aside(one)) == {own}]
    return _Rollback(instance, name, pending, renamed)


def _refuse_without_data(
    cluster: Cluster, chain: Sequence[Saved], items: Sequence[Item], pools: restore_plan.Pools
) -> None:
    if lacking := [str(one) for one in items if not restore_plan.can_restore(chain, one, pools)]:
        advice = "Choose a complete archive that was written without --no-volumes."
        raise RefusedError(cluster.leader.name, f"the archive has no data for: {', '.join(lacking)}", advice=advice)


def _refuse_taken_names(cluster: Cluster, renamed: Sequence[Item], existing: Mapping[Item, Item]) -> None:
    if taken := [_aside(one) for one in renamed if _aside(one) in existing]:
        raise RefusedError(
            cluster.leader.name,
            f"these exist already, perhaps from an earlier rollback: {', '.join(map(str, taken))}",
            advice=f"Rename them, or run `{_deletion(taken)}` on a host. Then run the same command again.",
        )
    if long := [str(one) for one in renamed if one.kind == "instance" and len(_aside(one).name) > _LONGEST_NAME]:
        advice = "Stop and rename the instance and its volumes yourself, and restore without --roll-back."
        raise RefusedError(cluster.leader.name, f"the name of {long[0]} is too long for {SUFFIX}", advice=advice)


def _command(item: Item, verb: str, *arguments: str) -> list[str]:
    scope = [] if item.project == "default" else ["--project", item.project]
    if item.kind == "instance":
        return ["incus", *verb.split(), item.name, *arguments, *scope]
    target = ["--target", item.member] if item.member else []
    return ["incus", "storage", "volume", verb, item.pool, item.name, *arguments, *scope, *target]


def _deletion(items: Sequence[Item]) -> str:
    return " && ".join(" ".join(_command(one, "delete")) for one in items)


async def _set_aside_all(
    plans: Sequence[_Rollback], saved: Saved, disks: Mapping[Item, Sequence[ImageToRestore]], cluster: Cluster
) -> None:
    if isinstance(saved, Stored):
        await _fetch_first(cluster, saved, disks)
    for plan in plans:
        host, kept = cluster.member(plan.instance.body["location"]), plan.instance
        if _renamed(plan):
            await _rename(host, plan)
            kept = _aside(plan.instance)
        await _free_identity(host, kept)
        old = [kept, *map(_aside, plan.volumes), *plan.earlier_volumes]
        names = ", ".join(one.full_name for one in old)
        cluster.note(f"the state before the rollback is kept, stopped, as {names}; `{_deletion(old)}` deletes it")


async def _rename(host: Host, plan: _Rollback) -> None:
    instance, reason = plan.instance, f"the {plan.instance} is rolled back"
    if instance.body["status"] != "Stopped":
        seconds = moving.SHUTDOWN[instance.body["type"] != "container"]
        stop = _command(instance, "stop", f"--timeout={seconds}")
        if not (await host.run(stop, reason=reason, timeout=seconds + _SECONDS, ok=(0, 1))).ok:
            await host.run(_command(instance, "stop", "--force"), reason="it did not shut down", timeout=_SECONDS)
    for volume in plan.volumes:
        await host.run(_command(volume, "rename", _aside(volume).name), reason=reason, timeout=_SECONDS)
    await host.run(_command(instance, "config set", f"{_SET_ASIDE}=true"), reason=reason, timeout=_SECONDS)
    await host.run(_command(instance, "rename", _aside(instance).name), reason=reason, timeout=_SECONDS)


async def _free_identity(host: Host, instance: Item) -> None:
    """Take the addresses and the UUID from an instance, and keep it from starting."""
    reason = f"the restored instance gets the addresses of {instance.name}"
    for name, device in instance.body["devices"].items():
        if device["type"] == "nic" and (fixed := [f"{key}=" for key in _FIXED if key in device]):
            await host.run(_command(instance, "config device set", name, *fixed), reason=reason, timeout=_SECONDS)
    number, new = object_id(instance), str(uuid.uuid4())
    values = {"volatile.uuid": new, "volatile.uuid.generation": new, "boot.autostart": "false"}
    await execute(host, *database.replace_keys(number, values, [*ADDRESS_KEYS, marks.ENTRY]), reason=reason)
