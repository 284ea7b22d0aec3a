"""Enable live migration for new virtual machines, without changing existing virtual machines.

meshctl adds `migration.stateful=true` to the default profile only once, and does not add it again if an administrator
removes it. The setting changes the guest's CPU and restricts its devices. To keep existing virtual machines from
inheriting it, meshctl first sets `migration.stateful=false` on each of them.

A single host does not get the setting. Before version 6.0.5, Incus gives such a guest only the CPU features of the
*other* members, which leaves it a bare kvm64 CPU without SSE 4 or AES.
"""

from typing import Any

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.database import execute, read_inventory
from meshctl.services.incus.virtualization import STATEFUL
from meshctl.services.parsing import parser

from . import default_profile

DONE = "user.meshctl.live-migration"
"""The Incus configuration key that records that `migration.stateful` was added to the default profile."""


async def enable_live_migration(host: Host, cluster: Cluster) -> None:
    """Enable live migration in the default profile of the project `default`.

    A tenant's profile must not have the key, because Incus 7 forbids it for the containers of a restricted project.
    """
    configured, users = await incusapi.read(host, incusapi.DEFAULT_PROFILE, profile)
    if not configured:
        await _keep_existing(host, cluster, users)
        reason = "enable live migration for new virtual machines"
        await default_profile.set_key(host, cluster, f"{STATEFUL}=true", reason=reason)
    await incusapi.change(
        host, "PATCH", "/1.0", {"config": {DONE: "true"}}, reason="record that live migration was made the default"
    )


async def _keep_existing(host: Host, cluster: Cluster, users: frozenset[str]) -> None:
    """Set `migration.stateful=false` on the existing virtual machines that use the profile.

    Their snapshots get it too, because restoring a snapshot replaces the instance's configuration.
    """
    instances = (await read_inventory(host)).instances if users else []
    machines = [one for one in instances if one.is_vm and one.path().removesuffix("?project=default") in users]
    if unset := [one for one in machines if STATEFUL not in one.config]:
        statements = database.default_key([one.id for one in unset], STATEFUL, "false")
        await execute(host, *statements, reason="existing virtual machines must keep their current behaviour")
        cluster.note(
            f"live migration is enabled for new virtual machines; these existing ones keep {STATEFUL}=false: "
            f"{', '.join(map(str, unset))}. `meshctl doctor` shows how to enable it for each of them"
        )


@parser
def profile(data: Any) -> tuple[bool, frozenset[str]]:
    """Return whether a profile sets `migration.stateful`, and the API paths of the instances that use the profile."""
    return STATEFUL in (data["config"] or {}), frozenset(map(str, data["used_by"] or ()))
