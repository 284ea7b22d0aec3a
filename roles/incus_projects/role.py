"""Manage tenants: restricted projects, their profiles, and the certificates that have access to them."""

import asyncio
from collections.abc import Iterator, Sequence
from typing import Any, ClassVar
from urllib.parse import quote

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import resources
from meshctl.services.incus.resources import Declared, Seen
from meshctl.services.incus.secret_keys import display_value
from meshctl.topology import Node, Topology
from meshctl.topology.projects import ProjectSection

from . import (
    addresses,
    authorization,
    deleted,
    first_boots,
    project_networks,
    restarts,
    stateful,
    unpatched,
    wanted,
    zones,
)
from .tenants import Tenants, read_tenants

Json = Any
_ACCESS = "restricted.networks.access"


class IncusProjectsRole(Role):
    """The role for tenants. It does nothing if the topology has no projects, profiles, certificates or groups."""

    name: ClassVar[str] = "incus_projects"
    summary: ClassVar[str] = "Incus' projects and profiles, and the certificates that may use them"
    needs: ClassVar[frozenset[str]] = frozenset({"incus_pools", "incus_network", "instances"})
    scope: ClassVar[Scope] = Scope.CLUSTER

    def is_in_topology(self) -> bool:
        """Return whether the topology has projects, profiles, certificates or groups."""
        return _has_tenancy(self.topology)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Create or update the projects and their profiles, then trust the certificates.

        Raises RefusedError if a certificate's file is missing, Incus cannot restrict the tenants, or the edit of a
        profile would repeat the first boot of an instance.
        """
        del node
        if not any(map(_has_tenancy, (self.topology, *cluster.earlier))):
            return
        places = _configured_groups(self.topology)
        there, grouped = await asyncio.gather(read_tenants(host), _read_groups(host, places))
        certificates = self._certificates(host.name, there)
        unpatched.refuse_new_tenants(host.name, self.topology, there)
        authorization.refuse_other_method(host.name, self.topology, there)
        await first_boots.refuse_repetition(host, cluster, there)
        for line in _undeclared(self.topology.incus.projects, there):
            cluster.note(line)
        subnets = await addresses.restrictions(host, cluster, there)
        there = await deleted.revoke_certificates(host, cluster, there)
        await addresses.add_routes(host, subnets)
        await resources.converge(host, places, grouped)
        seen = there.seen()
        for project in map(zones.with_own_zones, wanted.projects(self.topology, there.pools)):
            await _converge(host, addresses.with_restriction(project, subnets), cluster, there, seen)
        await deleted.unset_settings(host, cluster)
        await resources.converge(host, wanted.profiles(self.topology), seen)
        await restarts.note(host, cluster, there)
        await resources.converge(host, certificates, seen)
        for old in wanted.replaced_certificates(self.topology.incus.certificates, there.certificates):
            path, reason = f"{wanted.CERTIFICATES}/{old['fingerprint']}", f"{old['name']} has a new certificate"
            await incusapi.change(host, "DELETE", path, None, reason=reason)
        await authorization.converge(host, self.topology, there, cluster.note)

    def _certificates(self, host: str, there: Tenants) -> list[Declared]:
        """Return the configured certificates whose contents can be read.

        Raises RefusedError if a certificate's file is missing and Incus does not have that certificate yet.
        """
        known = {one["name"] for one in there.certificates}
        configured = self.topology.incus.certificates
        if missing := [name for name, one in configured.items() if not one.der and name not in known]:
            files = ", ".join(configured[name].certificate for name in missing)
            raise RefusedError(
                host,
                f"there is no certificate for {', '.join(missing)}: {files} not found next to {self.topology.source}",
                advice="Copy the file there, or paste the certificate into incus.certificates.",
            )
        return [wanted.certificate(name, one) for name, one in configured.items() if one.der]

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that the projects, profiles and certificates grant exactly the configured rights."""
        if not _has_tenancy(self.topology):
            return []
        host, incus = cluster.leader, self.topology.incus
        places = _configured_groups(self.topology)
        there, grouped = await asyncio.gather(read_tenants(host), _read_groups(host, places))
        subnets = addresses.configured_restrictions(self.topology)
        projects = map(zones.with_own_zones, wanted.projects(self.topology, there.pools))
        all_ = [
            *(addresses.with_restriction(one, subnets) for one in projects),
            *wanted.profiles(self.topology),
            *(wanted.certificate(name, one) for name, one in incus.certificates.items() if one.der),
        ]
        return [
            *resources.problems(host.name, places, grouped),
            *resources.problems(host.name, all_, there.seen()),
            *_profile_problems(host.name, incus.projects, there),
            *await project_networks.problems(host, self.topology, there),
            *await authorization.problems(cluster, there),
            *_stale(host.name, wanted.replaced_certificates(incus.certificates, there.certificates)),
        ]


def _has_tenancy(topology: Topology) -> bool:
    incus = topology.incus
    return any((incus.projects, incus.profiles, incus.certificates, incus.groups, incus.uses_scriptlet, incus.oidc))


async def _converge(host: Host, project: Declared, cluster: Cluster, there: Tenants, seen: Seen) -> None:
    """Create or update a project and its default profile, in an order that Incus accepts.

    Incus refuses to remove a network or a share from a project while a profile uses it. It also refuses a profile that
    uses one which the project does not allow.
    """
    topology = cluster.topology
    present, section = there.projects.get(project.name), topology.incus.projects[project.name]
    profile = there.profiles.get((project.name, wanted.DEFAULT)) or {"config": {}, "devices": {}}
    after = wanted.default_profile(section, deleted.without_earlier(cluster, project.name, profile))
    if stateful.must_leave_profile(section, after):
        after = await stateful.move_to_machines(host, cluster, project.name, after)
    if present is None or section.uplinks:
        await resources.converge(host, [project], seen)
        await project_networks.converge(host, topology, project.name, new=present is None)
        await _put_profile(host, project.name, profile, after)
        return
    if profile["devices"] != after["devices"]:
        await _widen(host, project, present)
    await _put_profile(host, project.name, profile, after)
    await resources.converge(host, [project], seen)


async def _widen(host: Host, project: Declared, present: Json) -> None:
    """Allow both the old and the new networks and shares while the default profile is changed."""
    old, new = present["config"], project.fields["config"]
    config = dict(old)
    for key in (_ACCESS, wanted.DISK_PATHS):
        if old.get(key) and new.get(key) and old[key] != new[key]:
            config[key] = f"{old[key]},{new[key]}"
    if wanted.DISK_PATHS in new and old.get(wanted.DISKS) != "allow":
        config |= {key: new[key] for key in (wanted.DISKS, wanted.DISK_PATHS)}
    if config != old:
        body = {"description": present.get("description", ""), "config": config}
        reason = f"the default profile of {project.name} moves to another network or share"
        await incusapi.change(host, "PUT", project.path, body, reason=reason)


async def _put_profile(host: Host, project: str, there: Json, after: Json) -> None:
    if any(there.get(key) != after[key] for key in ("config", "devices")):
        path = f"{wanted.PROFILES}/{wanted.DEFAULT}?project={quote(project)}"
        reason = f"the default profile of {project} does not match its pools, networks and limits"
        await incusapi.change(host, "PUT", path, after, reason=reason)


def _profile_problems(host: str, projects: dict[str, ProjectSection], there: Tenants) -> Iterator[Problem]:
    for name, section in projects.items():
        profile = there.profiles.get((name, wanted.DEFAULT))
        after = wanted.default_profile(section, profile) if profile else {}
        for key in ("config", "devices"):
            if profile and profile[key] != after[key]:
                yield Problem(
                    host,
                    f"the default profile of {name} does not match the project's pools, networks and limits ({key})",
                    display_value(key, after[key]),
                    display_value(key, profile[key]),
                    f"incus profile show default --project {name}",
                    bootstrap_first("Run bootstrap to update the profile."),
                )


def _stale(host: str, certificates: list[Json]) -> Iterator[Problem]:
    for one in certificates:
        what = f"an earlier certificate of {one['name']} is still trusted"
        seen, command = one["fingerprint"], "incus config trust list"
        yield Problem(host, what, "not trusted", seen, command, bootstrap_first("Run bootstrap to remove it."))


def _undeclared(projects: dict[str, ProjectSection], there: Tenants) -> Iterator[str]:
    """Yield a note for each project that meshctl created and that is no longer in the topology."""
    for name, one in there.projects.items():
        if one["config"].get(incusapi.MARK) == "true" and name not in projects:
            yield f"the topology no longer has the project {name}; it is kept, with its instances and certificates"


def _configured_groups(topology: Topology) -> list[Declared]:
    """Return the configured cluster groups, which are sets of hosts for placing instances and restricting projects.

    Hosts that are being removed are omitted. Group settings (Incus 7) are left unchanged.
    """
    nodes = {node.name for node in topology.nodes}
    return [
        Declared(
            word="cluster group",
            collection="/1.0/cluster/groups",
            name=name,
            fields={"members": sorted(nodes.intersection(hosts)), "config": {}},
            whole=True,
        )
        for name, hosts in topology.incus.groups.items()
    ]


async def _read_groups(host: Host, groups: Sequence[Declared]) -> Seen:
    """Read the cluster groups and sort their members, which Incus lists in the order in which they joined."""
    seen = await resources.read_resources(host, groups)
    return {path: {**one, "members": sorted(one["members"] or ())} for path, one in seen.items()}
