"""Build the Incus definitions of the projects, profiles and certificates in the topology.

Every project is restricted, so Incus forbids access to the hosts and anything that is not explicitly allowed. This
module closes three remaining gaps:

* A project can use any storage pool for which it has no limit, so unlisted pools get a limit of 0.
* An empty `restricted.networks.access` allows all networks, so NICs are blocked in a project without networks.
* Pool limits apply to volumes only if there is also a total disk limit, so a total limit is always set.
"""

import base64
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from meshctl.agent.instances.mobility import SHARES
from meshctl.services.incus.resources import Declared
from meshctl.topology import Topology
from meshctl.topology.projects import ALLOWANCES, CertificateSection, ProfileSection, ProjectSection
from meshctl.topology.sizes import bytes_of

Json = Any
DEFAULT = "default"
PROJECTS, PROFILES, CERTIFICATES = "/1.0/projects", "/1.0/profiles", "/1.0/certificates"
ROOT, NIC = "root", "eth0"

BY_MESHCTL = "of meshctl's topology"
"""The description that marks the certificates which meshctl added. Certificates have no `user.*` settings."""

UNSET = ""

BLOCKED = {"containers.privilege": "unprivileged", "devices.disk": "managed"}
"""The restrictions whose safe value is not `block`: unprivileged containers, and disks on storage pools."""

_DEFAULT_RESTRICTIONS = {
    "restricted.devices.nic": "managed",
    **{f"restricted.{one}": BLOCKED.get(one, "block") for one in ALLOWANCES},
}
"""The default restrictions of a restricted project (`allRestrictions` in Incus 6.0)."""

DISKS, DISK_PATHS = "restricted.devices.disk", "restricted.devices.disk.paths"

BOUNDLESS = "1EiB"
"""A disk limit so large that it is effectively unlimited."""

IMAGE_ROOM = "100GiB"
"""The space for a project's own images, which Incus 7.0.2 counts against the total limit."""

_POOL = "limits.disk.pool."
DEFAULTS = ("cpu", "memory", "processes")
"""The limits that Incus requires on each instance once the project has a total limit of that kind."""


def projects(topology: Topology, pools: Iterable[str]) -> list[Declared]:
    """Return the configured projects. `pools` lists all Incus pools, including those not in the topology."""
    return [project(name, one, pools) for name, one in topology.incus.projects.items()]


def project(name: str, section: ProjectSection, pools: Iterable[str]) -> Declared:
    """Return the Incus definition of one project."""
    fields = {"config": settings(section, pools)}
    # Incus 6.0 removes the keys that a PATCH omits, and fails with "features.images cannot be disabled".
    return Declared(
        word="project", collection=PROJECTS, name=name, fields=fields, whole=True, unset=_DEFAULT_RESTRICTIONS
    )


def settings(project: ProjectSection, pools: Iterable[str]) -> dict[str, str]:
    """Return a project's features, restrictions and limits. An empty value means that the key is unset."""
    limits = project.limits.model_dump() | {"disk": disk(project)}
    reachable = bool(project.networks or project.uplinks)
    return {
        "features.images": _bool(project.images == "own"),
        "features.profiles": "true",
        "features.storage.buckets": "true",
        "features.storage.volumes": "true",
        "features.networks": "true" if project.uplinks else UNSET,
        "restricted": "true",
        "restricted.devices.nic": "managed" if reachable else "block",
        "restricted.networks.access": ",".join(project.networks),
        "restricted.networks.uplinks": ",".join(project.uplinks),
        **({} if project.groups is None else {"restricted.cluster.groups": ",".join(project.groups)}),
        **{f"restricted.{one}": "allow" if one in project.allow else BLOCKED.get(one, "block") for one in ALLOWANCES},
        **share_settings(project.shares),
        **{f"limits.{name.replace('_', '-')}": _text(value) for name, value in limits.items()},
        **{_POOL + pool: _text(project.pools[pool]) if pool in project.pools else "0" for pool in sorted(pools)},
    }


def share_settings(shares: Sequence[str]) -> dict[str, str]:
    """Return the settings that allow disks on these shares and on no other host path.

    Incus allows every path if the list is empty, so a project without shares gets neither setting.
    """
    if not shares:
        return {}
    return {DISKS: "allow", DISK_PATHS: ",".join(f"{SHARES}/{name}" for name in shares)}


def disk(project: ProjectSection) -> str:
    """Return the project's total disk limit: the configured value, or else its pool limits and room for images."""
    sizes = [bytes_of(size) for size in project.pools.values() if size]
    if project.limits.disk or len(sizes) < len(project.pools) or not sizes:
        return project.limits.disk or BOUNDLESS
    return str(sum(sizes) + (bytes_of(IMAGE_ROOM) if project.images == "own" else 0))


def default_profile(project: ProjectSection, there: Json) -> Json:
    """Return the project's default profile, completed so that an instance can be created without options.

    The tenant may edit the profile, so a root disk or NIC is kept if it uses one of the project's pools or networks.
    """
    devices = {name: dict(one) for name, one in (there["devices"] or {}).items()}
    root = next((name for name, one in devices.items() if one.get("path") == "/"), ROOT)
    if devices.get(root, {}).get("pool") not in project.pools:
        devices.pop(root, None)
        if project.pools:
            devices[root] = {"type": "disk", "path": "/", "pool": next(iter(project.pools))}
    if root in devices:
        devices[root].setdefault("size", project.instance.disk)
    if not project.uplinks:
        devices = {name: one for name, one in devices.items() if one.get("network", "") in {"", *project.networks}}
    networks = [*project.networks, *project.own_networks]
    if networks and not any(one["type"] == "nic" for one in devices.values()):
        devices[NIC] = {"type": "nic", "name": NIC, "network": networks[0]}
    limited = {name for name in DEFAULTS if getattr(project.limits, name) is not None}
    config = {f"limits.{name}": _text(getattr(project.instance, name)) for name in DEFAULTS if name in limited}
    configured = project.profiles.get(DEFAULT, ProfileSection())
    return {
        "description": there.get("description", ""),
        "config": {**config, **(there["config"] or {}), **configured.config},
        "devices": {**devices, **{name: dict(one) for name, one in configured.devices.items()}},
    }


def profiles(topology: Topology) -> list[Declared]:
    """Return all configured profiles except the tenants' default profiles, which `default_profile` builds."""
    own = [(DEFAULT, name, one) for name, one in topology.incus.profiles.items()]
    for project, section in topology.incus.projects.items():
        own += [(project, name, one) for name, one in section.profiles.items() if name != DEFAULT]
    return [
        Declared(
            word="profile",
            collection=PROFILES,
            name=name,
            project=project,
            fields={"config": one.config, "devices": one.devices},
        )
        for project, name, one in own
    ]


def certificate(name: str, one: CertificateSection) -> Declared:
    """Return the Incus definition of a trusted certificate."""
    everything = one.projects == "all"
    return Declared(
        word=f"certificate {name}",
        collection=CERTIFICATES,
        name=one.fingerprint,
        key="fingerprint",
        fields={"name": name, "restricted": not everything, "projects": [] if everything else sorted(one.projects)},
        fixed={
            "type": one.type,
            "certificate": base64.b64encode(one.der).decode(),
            "description": BY_MESHCTL,
        },
    )


def replaced_certificates(certificates: Mapping[str, CertificateSection], there: Iterable[Json]) -> list[Json]:
    """Return the certificates to revoke: those that meshctl added and that have since been replaced in the topology."""
    return [
        entry
        for entry in there
        if entry.get("description") == BY_MESHCTL
        and (one := certificates.get(entry["name"]))
        and one.der
        and one.fingerprint != entry["fingerprint"]
    ]


def _bool(value: bool) -> str:  # noqa: FBT001
    return "true" if value else "false"


def _text(value: object) -> str:
    return UNSET if value is None else str(value)
