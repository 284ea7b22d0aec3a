"""Refuse project edits that cannot be applied because of the project's existing contents."""

from collections.abc import AsyncIterator, Iterator

from meshctl.contract.cluster import Cluster
from meshctl.contract.edits import Edits
from meshctl.errors import RefusedError
from meshctl.services.incus import subnets
from meshctl.topology.projects import ProjectSection
from meshctl.topology.sizes import bytes_of

from . import project_networks, wanted
from .tenants import Tenants, read_tenants

_FEATURES = {"features.images": "images", "features.networks": "uplinks"}


async def refusals(cluster: Cluster) -> AsyncIterator[RefusedError]:
    """Yield an error for each project edit that cannot be applied."""
    host, topology = cluster.leader, cluster.topology
    for name, section in topology.incus.projects.items():
        before = [old for old in cluster.earlier if old.incus.projects.get(name, section) != section]
        if not before or name not in (there := await read_tenants(host)).projects:
            continue
        sizes = {old.incus.projects[name].instance.disk for old in before}
        for what, advice in (*_features(name, section, there), *_smaller_disk(name, section, sizes, there)):
            yield RefusedError(host.name, what, advice=advice)
        networks = [one for old in before for one in project_networks.networks(old, name)]
        for network in project_networks.networks(topology, name):
            async for refusal in subnets.refusals(host, networks, network):
                yield refusal


def _features(name: str, section: ProjectSection, there: Tenants) -> Iterator[tuple[str, str]]:
    """Yield an error and advice for each `features.*` setting that would change in a project that is not empty."""
    project, settings = there.projects[name], wanted.settings(section, ())
    for feature, key in _FEATURES.items() if len(project["used_by"] or ()) > 1 else ():
        if (has := project["config"].get(feature) == "true") != (settings[feature] == "true"):
            kind = f"{'its own' if has else 'shared'} {feature.removeprefix('features.')}"
            yield (
                f"the project {name} has {kind}, and Incus can change that only in an empty project",
                f"Undo the edit of incus.projects.{name}.{key}, or add another project and move the instances there.",
            )


def _smaller_disk(name: str, section: ProjectSection, earlier: set[str], there: Tenants) -> Iterator[tuple[str, str]]:
    profile = there.profiles.get((name, wanted.DEFAULT)) or {}
    for device in profile["devices"].values() if profile.get("used_by") else ():
        size = device.get("size") if device.get("path") == "/" else None
        if size in earlier and bytes_of(section.instance.disk) < bytes_of(size):
            yield (
                f"the instances of {name} have root disks of {size}, which would shrink to {section.instance.disk}",
                f"Set incus.projects.{name}.instance.disk back to {size}. For smaller disks, add another profile.",
            )


EDITS = Edits(refusals=refusals)
