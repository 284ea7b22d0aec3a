"""The `upgrade` command, which upgrades the packages on all hosts and then restarts the daemons.

Packages cannot be upgraded for one service at a time, because Ceph monitors and OSDs share packages. Nor can one host
be upgraded completely before the next. Incus requires the same version on all members, and OVN requires all hosts to be
upgraded before any of its databases.

The packages are therefore replaced on one host at a time while the daemons keep running the old code. Each kind of
daemon is then restarted host by host, in the order that the upstream projects require, with a health check after each
host. A host is drained before FRR or Open vSwitch restarts, because all other services depend on these two.

An interrupted upgrade can be resumed, because meshctl determines the progress from the state of the hosts.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.contract.upgrade import Daemons, Upgrade
from meshctl.engine.abilities import Provider, providers
from meshctl.engine.events import Report, Step
from meshctl.engine.steps import for_cluster, host_step, in_turn, with_id_suffix
from meshctl.host.base import Host
from meshctl.operations import reboot, single_host
from meshctl.operations.gates import health_gate, wait_for_gate
from meshctl.operations.key_rotation.shared import finish_switch
from meshctl.operations.key_rotation.steps import NEW_TYPE, Rotation
from meshctl.operations.maintenance import cleanup_steps, return_instances_steps
from meshctl.operations.operation import Operation, Part, Parts, Session
from meshctl.operations.versions import (
    Offers,
    UpgradeRefusedError,
    blockers,
    package_names,
    unreadable_list_notes,
    untested_versions,
    upgrades,
    upstream,
)
from meshctl.services import apt
from meshctl.services.apt import mirrors
from meshctl.services.systemd.units import start_units
from meshctl.services.together import together
from meshctl.topology import Node

RESTART = 60.0
"""The number of seconds to wait for a restarted daemon to run its new version."""


@dataclass
class UpgradeCluster(Operation):
    """The operation that upgrades the cluster's packages on all hosts. Up-to-date hosts are not changed."""

    offers: Offers = field(default_factory=dict)
    allow_untested: bool = False

    async def run(self, session: Session) -> Report:
        """Check the available upgrades again, now that the hosts are locked, and apply them."""
        cluster, roles, nodes = session.cluster, session.roles, session.cluster.topology.nodes
        await finish_switch(cluster)
        self.offers = await self.ask(roles, cluster)
        unequal = has_missed_upgrade(roles, self.offers)
        old, new = cleanup_steps(roles, nodes), package_steps(roles, nodes, self.offers, at_once=unequal)
        # Members may wait for each other, and no gate passes before their versions are equal.
        begun = unequal or _partly_upgraded(roles, self.offers)
        # A host that healing has evacuated also fails the gates until `old` has restored it.
        at_once = restart_steps(roles, nodes, at_once=True, checked=not begun)
        one_by_one = restart_steps(roles, nodes, at_once=False)
        first = (new, at_once, old, one_by_one) if begun else (old, new, at_once, one_by_one)
        drained = {node.name: _drained_steps(session, node) for node in nodes}
        last = in_turn(return_instances_steps(roles, nodes), guest_steps(roles, nodes), finalize_steps(roles, nodes[0]))

        before, keys = self.before(nodes), Rotation(session, everything=False)
        parts = Parts(session, [part for part in (before, *first, *drained.values(), last, *keys.parts) if part])
        if (
            await parts.each([before] if before else [])
            and await parts.each(first)
            and await _drain_outdated_hosts(parts, cluster, roles, drained)
            and await parts.one(last)
        ):
            await keys.run(parts)
        report = parts.end()
        return replace(report, notes=(*report.notes, *self._notes()))

    async def ask(self, roles: Sequence[Role], cluster: Cluster) -> Offers:
        """Return the available upgrades of each host. Raises UpgradeRefusedError if they are unsafe."""
        offers = await self.find_offers(roles, cluster)
        refuse([] if self.allow_untested else list(untested_versions(offers, providers(roles, Upgrade))))
        return offers

    async def find_offers(self, roles: Sequence[Role], cluster: Cluster) -> Offers:
        """Return the upgrades that the hosts' repositories offer."""
        return await survey(roles, cluster)

    def before(self, nodes: Sequence[Node]) -> list[Step]:
        """Return the steps that prepare the hosts for the upgrade. By default there are none."""
        del nodes
        return []

    def _notes(self) -> Iterator[str]:
        """Yield the report's notes about newer packages and unreadable package lists."""
        numbers = {host: len(upgrades(offer)) for host, offer in self.offers.items()}
        if any(numbers.values()):
            yield f"newer packages: {', '.join(f'{number} on {host}' for host, number in numbers.items())}"
        else:
            yield "no newer packages are available"
        yield from unreadable_list_notes(self.offers)

    def as_json(self) -> dict[str, Any]:
        """Return the packages that had newer versions when the run began, for the JSON report."""
        return {"packages": as_json(self.offers)}


async def survey(roles: Sequence[Role], cluster: Cluster) -> Offers:
    """Return each host's installed and available versions. Raises UpgradeRefusedError if they are incompatible."""
    names = package_names(providers(roles, Upgrade))
    found = await cluster.each(lambda _node, host: apt.query_upgrades(host, names))
    for name, offer in found.items():
        if offer.complaints and not (offer.unfinished or offer.replaced):  # Pending restarts need no mirror.
            await mirrors.check_current(cluster.hosts[name], cluster.topology.packages)
    refuse(blockers(found, providers(roles, Upgrade)))
    return found


def refuse(reasons: Sequence[str]) -> None:
    """Raise UpgradeRefusedError with all the given reasons, if there are any."""
    if reasons:
        raise UpgradeRefusedError("nothing was upgraded: " + "\n  ".join(["", *reasons]).lstrip("\n"))


def runbook(roles: Sequence[Role], offers: Offers) -> list[str]:
    """Describe the steps of the upgrade in order. The list is empty if there is nothing to do."""
    hosts = [name for name, offer in offers.items() if upgrades(offer) or offer.unfinished]
    found = (
        [f"upgrade packages on {', '.join(hosts)}, one by one: the daemons keep running the old code"] if hosts else []
    )
    for daemons in sorted(_daemons(roles), key=lambda one: (not one.together, bool(one.guests_of), not one.restart)):
        names = [name for name, offer in offers.items() if _needs_restart(daemons, offer)]
        if daemons.guests_of:
            names = [name for name in names if daemons.guests_of(roles[0].topology.node(name))]
        if names:
            how = "" if roles[0].topology.is_single_host else ", at once" if daemons.together else ", one by one"
            found.append(f"{daemons.name} on {', '.join(names)}{how}: {daemons.does}")
    ceph = (offer.changes["ceph-mon"] for offer in offers.values() if "ceph-mon" in offer.changes)
    if any(upstream(one.old) != upstream(one.new) for one in ceph):
        found.append(NEW_TYPE)
    return found


def package_steps(roles: Sequence[Role], nodes: Sequence[Node], offers: Offers, *, at_once: bool = False) -> list[Step]:
    """Return the steps that upgrade the packages on one host at a time, with health checks after each host.

    `at_once` is for hosts that already run unequal versions. No check passes then, and apt on an upgraded host may be
    waiting for a daemon that waits for the other hosts.
    """
    install = install_action(offers, package_names(providers(roles, Upgrade)))
    if at_once:
        return [host_step(node, "packages", _catch_up_action(roles, offers, install)) for node in nodes]
    steps = (
        (host_step(node, "packages", install), with_id_suffix(health_gate(roles, node), " with new packages"))
        for node in nodes
    )
    return in_turn(*(step for pair in steps for step in pair))


def _catch_up_action(roles: Sequence[Role], offers: Offers, install: OnHost) -> OnHost:
    """Return the action that upgrades a host, and at once restarts the daemons for which the other hosts wait."""

    async def catch_up(node: Node, host: Host, cluster: Cluster) -> None:
        await install(node, host, cluster)
        for daemons in _daemons(roles):
            if daemons.together and _needs_restart(daemons, offers[node.name]):
                reason = f"{daemons.name} on the other hosts waits for this host"
                await host.run(["systemctl", "reset-failed", *daemons.units], reason=reason, ok=None)
                await host.run(["systemctl", "restart", "--no-block", *daemons.units], reason=reason)

    return catch_up


def restart_steps(roles: Sequence[Role], nodes: Sequence[Node], *, at_once: bool, checked: bool = True) -> list[Step]:
    """Return the steps that restart one of two groups of daemons.

    If `at_once` is true, the steps cover the daemons that must restart on all hosts together. Otherwise they cover the
    daemons that restart on one host at a time. Without `checked`, they do not wait for the role's health check.
    """
    return in_turn(
        *(
            host_step(
                node, daemons.name, restart_action(provider, daemons, _may_wait_for(provider, roles), checked=checked)
            )
            for provider in providers(roles, Upgrade)
            for daemons in _daemons_of(provider)
            if daemons.restart and daemons.together is at_once
            for node in (nodes[:1] if at_once else nodes)
            if not daemons.guests_of
        )
    )


def _may_wait_for(provider: Provider[Upgrade], roles: Sequence[Role]) -> list[Daemons]:
    """Return the daemons for whose drain the role may wait. There are none if other daemons must follow the role."""
    followers = (one for one in providers(roles, Upgrade) if provider.name in one.offers.uses)
    followed = any(daemons.restart and not daemons.guests_of for one in followers for daemons in _daemons_of(one))
    return [] if followed else daemons_needing_drain(roles)


def guest_steps(roles: Sequence[Role], nodes: Sequence[Node]) -> list[Step]:
    """Return the steps that upgrade daemons in virtual machines, host by host, after the hosts' own daemons."""
    return in_turn(
        *(
            host_step(node, daemons.name, daemons.restart)
            for daemons in _daemons(roles)
            for node in nodes
            if daemons.restart and daemons.guests_of and daemons.guests_of(node)
        )
    )


def finalize_steps(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the final steps, which enable features that require all hosts to be upgraded, and check health."""
    able = [
        (provider.name, provider.offers.finalize) for provider in providers(roles, Upgrade) if provider.offers.finalize
    ]
    return in_turn(
        *(host_step(node, f"finalize {name}", for_cluster(finalize)) for name, finalize in able), health_gate(roles)
    )


def install_action(offers: Offers, names: Sequence[str]) -> OnHost:
    """Return the action that upgrades a host's packages while its daemons keep running the old code."""

    async def install(node: Node, host: Host, cluster: Cluster) -> None:
        """Install exactly the versions that were checked earlier, even if newer versions have appeared since."""
        offer = offers[node.name]
        changes = upgrades(offer)
        asked = [f"{name}={changes[name].new}" for name in names if name in changes]
        if not asked and not offer.unfinished:
            return
        reason = f"{len(changes)} packages have newer versions" if asked else "an earlier upgrade was interrupted"
        argv = ["sh", "-s", "--", *(changes if asked else ()), "--", *asked]
        await host.run(argv, stdin=apt.UPGRADE, reason=reason, timeout=cluster.topology.timeouts.packages)

    return install


def restart_action(
    provider: Provider[Upgrade], daemons: Daemons, drained: Sequence[Daemons] = (), *, checked: bool = True
) -> OnHost:
    """Return the action that restarts one kind of daemon if it is outdated, and waits until it is healthy.

    `drained` lists the daemons that can restart only on a drained host. If one of those is outdated, the host will be
    drained later. If `daemons.patient` is true, the restart is then postponed until that drain.
    """
    later = drained if daemons.patient else ()

    async def restart_on(node: Node, host: Host, cluster: Cluster) -> None:
        if daemons.restart is None or not await outdated_units(host, [daemons]) or await outdated_units(host, later):
            return
        await daemons.restart(node, host, cluster)

        async def old() -> str:
            return ", ".join(await outdated_units(host, [daemons]))

        await host.until(f"{daemons.name} to run the new code", old, timeout=RESTART)

    async def restart(node: Node, host: Host, cluster: Cluster) -> None:
        if daemons.together:
            await together(*(restart_on(other, cluster.host(other), cluster) for other in cluster.topology.nodes))
        else:
            await restart_on(node, host, cluster)
        if checked:
            await wait_for_gate(provider.role, cluster)

    return restart


def _drained_steps(session: Session, node: Node) -> list[Step]:
    """Return the steps that restart the daemons that cannot restart while the host has instances."""
    if session.cluster.topology.is_single_host:
        return single_host.reboot_steps(session, node)
    return reboot.steps(session.roles, node, host_step(node, "restart", restart_drained_action(session.roles)))


def restart_drained_action(roles: Sequence[Role]) -> OnHost:
    """Return the action that restarts daemons such as FRR and Open vSwitch on a drained host, in dependency order."""

    async def restart(_node: Node, host: Host, _cluster: Cluster) -> None:
        for daemons in daemons_needing_drain(roles):
            if units := await outdated_units(host, [daemons]):
                await start_units(
                    host, *units, reason="the daemon runs outdated code", restart=True, timeout=RESTART * 2
                )

    return restart


async def _drain_outdated_hosts(
    parts: Parts, cluster: Cluster, roles: Sequence[Role], drained: Mapping[str, Part]
) -> bool:
    """Drain each host whose outdated daemons can restart only on a drained host, and restart those daemons.

    The hosts are handled one at a time. Return whether all of them succeeded.
    """
    for name, part in drained.items():
        if await outdated_units(cluster.hosts[name], daemons_needing_drain(roles)) and not await parts.one(part):
            return False
    return True


def daemons_needing_drain(roles: Sequence[Role]) -> list[Daemons]:
    """Return the daemons that can restart only on a drained host, because other services depend on them."""
    return [daemons for daemons in _daemons(roles) if daemons.restart is None]


async def outdated_units(host: Host, kinds: Sequence[Daemons]) -> list[str]:
    """Return the units of the given daemons that still run code that an upgrade has replaced."""
    return _matching_units(await apt.outdated_units(host), kinds)


def _matching_units(replaced: frozenset[str], kinds: Sequence[Daemons]) -> list[str]:
    return sorted(unit for unit in replaced if any(daemons.has(unit) for daemons in kinds))


def _daemons(roles: Sequence[Role]) -> list[Daemons]:
    return [daemons for provider in providers(roles, Upgrade) for daemons in _daemons_of(provider)]


def _daemons_of(provider: Provider[Upgrade]) -> Iterator[Daemons]:
    """Yield the daemons that the topology has. On a single host, those that need a standby restart with a reboot."""
    topology = provider.role.topology
    for daemons in (one for one in provider.offers.daemons if one.there(topology)):
        needs_reboot = topology.is_single_host and not (daemons.together or daemons.guests_of)
        yield replace(daemons, restart=None, does="the host is rebooted") if needs_reboot else daemons


def _needs_restart(daemons: Daemons, offer: apt.Offer) -> bool:
    """Return whether the daemons run outdated code, or would after the upgrade."""
    return any(name in offer.changes for name in daemons.packages) or bool(_matching_units(offer.replaced, [daemons]))


def has_missed_upgrade(roles: Sequence[Role], offers: Offers) -> bool:
    """Return whether a host lacks the version that another one already runs, of a daemon that needs equal versions."""
    return any(
        any(name in offer.changes for offer in offers.values() for name in daemons.packages)
        and not all(_needs_restart(daemons, offer) for offer in offers.values())
        for daemons in _daemons(roles)
        if daemons.together
    )


def _partly_upgraded(roles: Sequence[Role], offers: Offers) -> bool:
    """Return whether an interrupted run has left any host partly upgraded."""
    return any(offer.unfinished or _matching_units(offer.replaced, _daemons(roles)) for offer in offers.values())


def as_json(offers: Offers) -> dict[str, list[dict[str, str]]]:
    """Return each host's package upgrades for the JSON report."""
    return {
        host: [
            {"name": name, "installed": change.old, "available": change.new, "from": change.origin}
            for name, change in upgrades(offer).items()
        ]
        for host, offer in offers.items()
    }
