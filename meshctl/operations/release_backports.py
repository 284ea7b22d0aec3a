"""The `upgrade --backports` command, which installs a newer Incus from Debian backports.

The backports repository is added to every host. apt uses it only for Incus and the packages that virtual machines need.
The command then continues like a normal upgrade, in which all Incus members restart together.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.contract.upgrade import Upgrade
from meshctl.engine.abilities import providers
from meshctl.engine.events import Report, Step
from meshctl.engine.steps import host_step
from meshctl.errors import RefusedError
from meshctl.host.base import Files, Host
from meshctl.operations.operation import Session
from meshctl.operations.upgrade import UpgradeCluster, refuse, survey
from meshctl.operations.versions import Offers, blockers, package_names
from meshctl.roles.system import packages
from meshctl.services.apt import UPDATE, mirrors, software
from meshctl.services.apt import release as apt
from meshctl.services.apt.distributions import BACKPORTED_INCUS
from meshctl.services.apt.sources import Switched
from meshctl.topology import Node, Topology
from meshctl.topology.site import Packages

_SIMULATE = ("--simulate", "--no-install-recommends", "install", "--only-upgrade")


@dataclass
class UpgradeFromBackports(UpgradeCluster):
    """The operation that adds the backports repository to every host and then upgrades the cluster."""

    lacking: Mapping[str, Files] = field(default_factory=dict)
    """The apt configuration files that each host still lacks."""

    async def run(self, session: Session) -> Report:
        """Upgrade the cluster, and add a note if the topology still selects the former series."""
        report = await super().run(session)
        return (
            replace(report, notes=(*report.notes, *outdated_key_notes(session.cluster.topology)))
            if report.ok
            else report
        )

    async def find_offers(self, roles: Sequence[Role], cluster: Cluster) -> Offers:
        """Return the upgrades that backports would offer, without adding the repository to any host."""
        missing = await cluster.each(lambda node, host: missing_sources(node, host, cluster.topology.packages))
        self.lacking = {name: files for name, files in missing.items() if files}
        if not self.lacking:
            return await survey(roles, cluster)
        able = providers(roles, Upgrade)

        async def simulate(node: Node, host: Host) -> apt.Prospect:
            now = (await apt.read_release_state(host)).sources
            more = {path: file.content.decode() for path, file in self.lacking.get(node.name, {}).items()}
            sources = Switched({**now, **more}, (), debian=True)
            return await apt.simulate_upgrade(host, sources, [*_SIMULATE, *package_names(able)])

        offers = {name: found.offer for name, found in (await cluster.each(simulate)).items()}
        refuse(blockers(offers, able))
        return offers

    def before(self, nodes: Sequence[Node]) -> list[Step]:
        """Return the steps that add the backports repository to the hosts that lack it."""
        return [host_step(node, "sources", self._add) for node in nodes if node.name in self.lacking]

    async def _add(self, node: Node, host: Host, cluster: Cluster) -> None:
        del cluster
        await host.put(self.lacking[node.name])
        await host.run(["apt-get", "-q", "update"], reason="the backports repository was added", timeout=UPDATE)


def outdated_key_notes(topology: Topology) -> list[str]:
    """Return a note if `incus_series` contradicts a cluster that has been upgraded from backports."""
    if topology.incus_series in {None, BACKPORTED_INCUS}:
        return []
    return [f"set `incus_series` in {topology.source} to {BACKPORTED_INCUS}, and run bootstrap"]


async def missing_sources(node: Node, host: Host, section: Packages) -> Files:
    """Return the apt files that a host still needs for backports. Raises RefusedError if there is no newer Incus."""
    release = software.distribution(host, await host.read("/etc/os-release") or "")
    if release.newer is None:
        advice = "A newer Incus requires Debian 13. Upgrade the hosts with `meshctl upgrade --release trixie` first."
        raise RefusedError(node.name, f"{release.title} has no newer Incus in its backports", advice=advice)
    known = release.with_newer_incus()
    files = packages.sources(known, await packages.repositories(host, known))
    if section.mirrors:
        files = await mirrors.source_files(host, section, release, files)
    differing = await host.differing(files)
    if differing and section.servers:
        await mirrors.check(host, section, release, files)
    return {path: file for path, file in files.items() if path in differing}
