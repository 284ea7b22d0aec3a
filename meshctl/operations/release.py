"""The `upgrade --release` command, which upgrades one host at a time to the next Debian release.

Each host is drained, upgraded, rebooted and returned to service. An interrupted upgrade can be resumed, because meshctl
determines the progress from each host's installed release, masked systemd units and pending reboot.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.contract.upgrade import Upgrade
from meshctl.engine.abilities import providers
from meshctl.engine.events import Report, Step
from meshctl.engine.steps import host_step, in_turn, with_healing
from meshctl.errors import CommandError, UsageError
from meshctl.host.base import Host, text
from meshctl.operations import power, reboot
from meshctl.operations.maintenance import cleanup_steps, return_instances_steps
from meshctl.operations.operation import Operation, Parts, Session
from meshctl.operations.release_checks import Outlook, Outlooks, blockers, notes, previous, target, unsupported_hosts
from meshctl.operations.upgrade import as_json, daemons_needing_drain, finalize_steps, guest_steps, refuse
from meshctl.operations.versions import package_names, upgrades
from meshctl.services.apt import distributions, mirrors
from meshctl.services.apt import release as apt
from meshctl.services.apt.distributions import Distribution
from meshctl.services.apt.sources import switch_sources
from meshctl.services.ceph import drain_watch
from meshctl.topology import Node


@dataclass
class UpgradeRelease(Operation):
    """The operation that upgrades all hosts to the next release and records the package changes."""

    release: Distribution
    outlooks: Outlooks = field(default_factory=dict)

    async def run(self, session: Session) -> Report:
        """Repeat the safety checks now that the hosts are locked, and upgrade one host at a time."""
        cluster, roles, nodes = session.cluster, session.roles, session.cluster.topology.nodes
        self.outlooks = await survey(roles, cluster, self.release)
        pending = pending_hosts(nodes, self.outlooks, self.release)
        first = [] if any(one.standing.begun for one in self.outlooks.values()) else cleanup_steps(roles, nodes)
        fetching = [with_healing(host_step(node, "fetch", self._fetch)) for node in pending]
        each = [self._steps(session, node, last=node is pending[-1]) for node in pending]
        last = in_turn(return_instances_steps(roles, nodes), guest_steps(roles, nodes), finalize_steps(roles, nodes[0]))

        parts = Parts(session, [part for part in (first, fetching, *each, last) if part])
        report = await parts.run()
        return replace(report, notes=(*report.notes, *notes(self.outlooks, self.release)))

    def _steps(self, session: Session, node: Node, *, last: bool) -> list[Step]:
        async def boot(node: Node, host: Host, cluster: Cluster) -> None:
            await drain_watch.require_drained(host, cluster)
            if session.lease:
                await power.reboot(host, session.machines[node.name], session.lease)

        packages = host_step(node, "packages", install_action(session.roles, self.outlooks, self.release))
        files = host_step(node, "files", _write_files_action(session.roles))
        apart = host_step(node, "versions", _mixed_versions_action(session.roles, last=last))
        return reboot.steps(session.roles, node, apart, packages, files, host_step(node, "reboot", boot))

    async def _fetch(self, node: Node, host: Host, _cluster: Cluster) -> None:
        if self.outlooks[node.name].prospect:
            await apt.fetch(host, self.outlooks[node.name].sources)

    def as_json(self) -> dict[str, Any]:
        """Return the package changes of the release upgrade for the JSON report."""
        return {"packages": as_json({host: one.offer for host, one in self.outlooks.items()})}


def target_release(codename: str) -> Distribution:
    """Return the release with this codename. Raises UsageError if hosts cannot be upgraded to it."""
    if found := target(codename):
        return found
    known = ", ".join(one.codename for one in distributions.SUPPORTED if target(one.codename))
    raise UsageError(f"hosts can't be upgraded to {codename!r}", advice=f"Supported target releases: {known}.")


async def survey(roles: Sequence[Role], cluster: Cluster, new: Distribution) -> Outlooks:
    """Inspect every host and simulate its release upgrade. Raises UpgradeRefusedError if the upgrade is unsafe."""
    old = previous(new) or new
    standings = await cluster.each(lambda _node, host: apt.read_release_state(host))
    refuse(list(unsupported_hosts(standings, old, new)))

    async def simulate(node: Node, host: Host) -> Outlook:
        state = standings[node.name]
        sources = switch_sources(state.sources, state.archives, old.codename, new.codename)
        if cluster.topology.packages.servers and state.codename != new.codename:
            await mirrors.check(host, cluster.topology.packages, old, {})
            pending = {path: text(content) for path, content in sources.files.items()}
            await mirrors.check(host, cluster.topology.packages, new, pending)
        return Outlook(state, sources, None if state.begun else await apt.simulate_upgrade(host, sources))

    found = await cluster.each(simulate)
    refuse(blockers(found, providers(roles, Upgrade), new))
    return found


def pending_hosts(nodes: Sequence[Node], outlooks: Outlooks, new: Distribution) -> list[Node]:
    """Return the hosts that still need the upgrade. A host that is partly upgraded comes first.

    Voters come last, because an old northd must keep running on one of them until the last host is drained.
    """
    pending = [
        node
        for node in nodes
        if outlooks[node.name].standing.begun or outlooks[node.name].standing.codename != new.codename
    ]
    return sorted(pending, key=lambda node: (not outlooks[node.name].standing.begun, node.voter))


def _mixed_versions_action(roles: Sequence[Role], *, last: bool) -> OnHost:
    async def keep_apart(node: Node, _host: Host, cluster: Cluster) -> None:
        for provider in providers(roles, Upgrade):
            if provider.offers.beside:
                await provider.offers.beside(node, last, cluster)

    return keep_apart


def _write_files_action(roles: Sequence[Role]) -> OnHost:
    """Return the action that writes the release-specific configuration that daemons need at their next start."""

    async def write(node: Node, host: Host, cluster: Cluster) -> None:
        for role in roles:
            if role.of_release:
                await role.prepare(cluster)
                await role.apply(node, host, cluster)

    return write


def install_action(roles: Sequence[Role], outlooks: Outlooks, new: Distribution) -> OnHost:
    """Return the action that installs all packages of the new release on a drained host."""
    old = previous(new) or new
    more = sorted(set(new.packages) - set(old.packages))
    carrying = {package for daemons in daemons_needing_drain(roles) for package in daemons.packages}
    masked = [package for package in package_names(providers(roles, Upgrade)) if package not in carrying]

    async def install(node: Node, host: Host, _cluster: Cluster) -> None:
        try:
            await apt.full_upgrade(host, outlooks[node.name].sources, more, masked, f"{new.title} replaces {old.title}")
        except CommandError as error:
            advice = (
                f"{node.name} stays drained, and the other hosts keep serving. On that host, repeat "
                "`dpkg --configure -a; apt-get -f install; apt-get full-upgrade` until all three succeed. "
                "Then run the same meshctl command again to resume."
            )
            raise CommandError(error.host, error.argv, error.status, error.stderr, advice=advice) from error

    return install


def runbook(roles: Sequence[Role], nodes: Sequence[Node], outlooks: Outlooks, new: Distribution) -> list[str]:
    """Describe the steps of the release upgrade in order. The list is empty if there is nothing to do."""
    pending = pending_hosts(nodes, outlooks, new)
    if not pending:
        return []
    lines = [f"fetch packages on {', '.join(node.name for node in pending)} while they are in service"]
    for node in pending:
        offer = outlooks[node.name].offer
        count = f"{len(upgrades(offer))} packages" if offer.packages else "the remaining packages"
        lines.append(f"{node.name}: drain, install {count} of {new.title}, reboot, check health, move instances back")
    guests = [one for provider in providers(roles, Upgrade) for one in provider.offers.daemons if one.guests_of]
    lines += [f"{one.name}, one by one: {one.does}" for one in guests if one.there(roles[0].topology)]
    able = [provider.name for provider in providers(roles, Upgrade) if provider.offers.finalize]
    return [*lines, f"enable the features that need the new versions: {', '.join(able)}"]
