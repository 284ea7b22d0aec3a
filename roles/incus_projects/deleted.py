"""Remove the certificates and the project and profile settings that were deleted from the topology."""

from dataclasses import replace
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import deleted_settings, tpm
from meshctl.services.incus.resources import Declared
from meshctl.topology import Topology
from meshctl.topology.projects import ProfileSection, ProjectSection

from . import project_networks, wanted
from .tenants import Tenants

Json = Any


async def revoke_certificates(host: Host, cluster: Cluster, there: Tenants) -> Tenants:
    """Remove the certificates that were deleted from the topology or changed type, and return the updated state."""
    present, left = cluster.topology.incus.certificates, list(there.certificates)
    names = {name for old in cluster.earlier for name in old.incus.certificates}
    types = {one.fingerprint: one.type for one in present.values() if one.der}
    for one in (one for one in there.certificates if one["name"] in names):
        if types.get(one["fingerprint"], one["type"] if one["name"] in present else None) == one["type"]:
            continue
        if one.get("description") == wanted.BY_MESHCTL:
            reason = f"the topology no longer has the {one['type']} certificate {one['name']}"
            await incusapi.change(host, "DELETE", f"{wanted.CERTIFICATES}/{one['fingerprint']}", None, reason=reason)
            left.remove(one)
        else:
            what = f"{one['name']} keeps its access, because meshctl did not add that certificate"
            cluster.note(f"{what}: `incus config trust remove {one['fingerprint'][:12]}` removes it")
    return replace(there, certificates=tuple(left))


async def unset_settings(host: Host, cluster: Cluster) -> None:
    """Unset the settings of profiles, projects and project networks that were deleted from the topology."""
    earlier = (one for old in cluster.earlier for one in _resources(old))
    await deleted_settings.unset(host, earlier, _resources(cluster.topology))
    await deleted_settings.unset_on_server(host, map(_oidc, cluster.earlier), _oidc(cluster.topology))


def _oidc(topology: Topology) -> dict[str, str]:
    return topology.incus.oidc.settings if topology.incus.oidc else {}


def _resources(topology: Topology) -> list[Declared]:
    networks = (one for name in topology.incus.projects for one in project_networks.networks(topology, name))
    return [*wanted.projects(topology, ()), *networks, *wanted.profiles(topology)]


def without_earlier(cluster: Cluster, project: str, profile: Json) -> Json:
    """Return a project's default profile without the values that were changed or deleted in the topology."""
    section = cluster.topology.incus.projects[project]
    before = [old.incus.projects[project] for old in cluster.earlier if project in old.incus.projects]
    result = dict(profile)
    for part, now in _configured(section).items():
        edited = ({k: v for k, v in _configured(old)[part].items() if now.get(k) != v} for old in before)
        gone = deleted_settings.keys(edited, {}, profile[part] or {})
        if part == "devices":
            gone = [name for name in gone if name not in tpm.devices(profile[part])]
        result[part] = {key: value for key, value in (profile[part] or {}).items() if key not in gone}
    for name, device in result["devices"].items():
        if device.get("path") == "/" and device.get("size") in {old.instance.disk for old in before}:
            result["devices"][name] = {**device, "size": section.instance.disk}
    return result


def _configured(section: ProjectSection) -> dict[str, Json]:
    """Return the settings and devices that the topology configures for a project's default profile.

    The per-instance limits are included even if the project's total limit was deleted from the topology. Incus requires
    them for as long as the total limit is still set in Incus.
    """
    profile = section.profiles.get(wanted.DEFAULT, ProfileSection())
    limits = {f"limits.{name}": str(getattr(section.instance, name)) for name in wanted.DEFAULTS}
    return {"config": limits | profile.config, "devices": profile.devices}
