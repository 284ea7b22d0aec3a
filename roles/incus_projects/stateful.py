"""Move `migration.stateful` from a project's default profile to its virtual machines.

Releases up to 0.4.0 put the key into that profile. Incus 7.0.2 rejects it for a container of a restricted project, even
if it is inherited, and then refuses every new instance and every change in that project.
"""

from typing import Any

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services.incus.database import execute, read_inventory
from meshctl.services.incus.virtualization import STATEFUL
from meshctl.topology.projects import ProfileSection, ProjectSection

from .wanted import DEFAULT

Json = Any


def must_leave_profile(section: ProjectSection, profile: Json) -> bool:
    """Return whether the default profile has the key, although the topology neither sets nor permits it."""
    configured = STATEFUL in section.profiles.get(DEFAULT, ProfileSection()).config
    return profile["config"].get(STATEFUL) == "true" and not configured and "containers.lowlevel" not in section.allow


async def move_to_machines(host: Host, cluster: Cluster, project: str, profile: Json) -> Json:
    """Set the key on each virtual machine that has it in effect, and return the profile without it."""
    instances = (await read_inventory(host)).instances
    if machines := [one.id for one in instances if one.project == project and one.is_vm and one.enabled(STATEFUL)]:
        reason = f"the virtual machines of {project} keep their live migration"
        await execute(host, *database.default_key(machines, STATEFUL, "true"), reason=reason)
    cluster.note(
        f"Incus 7 forbids {STATEFUL} for a tenant's containers, so the default profile of {project} loses it. "
        "Existing virtual machines keep it; set it on new ones that should migrate live"
    )
    return {**profile, "config": {key: value for key, value in profile["config"].items() if key != STATEFUL}}
