"""Refuse the edits of profiles after which cloud-init would repeat the first boot of an instance."""

from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import deleted_settings, first_boot
from meshctl.services.incus.unanswered import is_unanswered
from meshctl.topology.risks import REPEATED_FIRST_BOOT

from . import deleted, wanted
from .tenants import Tenants

Json = Any
_INSTANCES = "/1.0/instances?recursion=1&all-projects=true"
_PARTS = ("config", "devices")


async def refuse_repetition(host: Host, cluster: Cluster, there: Tenants) -> None:
    """Raise RefusedError if a profile's edit repeats a first boot, and the topology does not accept that risk."""
    edited = {
        key: profile
        for key, profile in _profiles_after_run(cluster, there).items()
        if there.profiles[key].get("used_by") and first_boot.changed_inputs(there.profiles[key], profile)
    }
    if not edited or REPEATED_FIRST_BOOT in cluster.topology.accept:
        return
    for instance in await incusapi.read(host, _INSTANCES, list):
        if is_unanswered(instance):  # Its settings are unknown.
            continue
        after = first_boot.expanded(instance, instance["project"], {**there.profiles, **edited})
        if cause := first_boot.cause(instance, after):
            name = f"{instance['project']}/{instance['name']}".removeprefix("default/")
            what = first_boot.refusal(name, f"{cause} through a profile")
            raise RefusedError(host.name, what, advice=first_boot.advice(cluster.topology))


def _profiles_after_run(cluster: Cluster, there: Tenants) -> dict[tuple[str, str], Json]:
    """Return the settings and devices that the existing profiles of the topology will have."""
    earlier = [one for old in cluster.earlier for one in wanted.profiles(old)]
    after = {}
    for one in wanted.profiles(cluster.topology):
        if present := there.profiles.get((one.project, one.name)):
            before = [old.fields for old in earlier if old.path == one.path]
            after[one.project, one.name] = {
                part: _merged(present[part], [old[part] for old in before], one.fields[part]) for part in _PARTS
            }
    for name, section in cluster.topology.incus.projects.items():
        if present := there.profiles.get((name, wanted.DEFAULT)):
            kept = deleted.without_earlier(cluster, name, present)
            after[name, wanted.DEFAULT] = wanted.default_profile(section, kept)
    return after


def _merged(present: Json, earlier: list[Json], configured: Json) -> Json:
    gone = deleted_settings.keys(earlier, configured, present)
    return {key: value for key, value in present.items() if key not in gone} | dict(configured)
