"""The frr role, which runs a routing protocol and BFD so that loopbacks stay reachable when a cable fails."""

import re
from collections.abc import Sequence
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import File, Files, Host, text
from meshctl.host.managed import same_but_for_comments
from meshctl.services import slow_hosts
from meshctl.services.network import vtysh
from meshctl.services.systemd.removal import give_back, stop
from meshctl.services.systemd.units import reload_if_stale
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology.shared_network import signs_ospf

from . import accepted_routes, border, held_routes, key, lost_entries, parse, route_retry, static, vty
from .checks import different_key_problem, routing_problems
from .igp import Igp
from .igps import ALL, configured_protocols
from .observing import ping_problems, read_routing, state_command
from .openfabric import system_id
from .reach import loopbacks, route_commands
from .removal import defaults
from .vty import CONF, DAEMONS, DROP_IN, OURS, UNIT, VTYSH, FrrState

_END = "end\n"
_ROUTER = re.compile(r"^router ", re.MULTILINE)


class Frr(Role):
    """The role that configures FRR with BFD and either OSPF or OpenFabric, or static routes without FRR."""

    name: ClassVar[str] = "frr"
    summary: ClassVar[str] = "OSPF and BFD over every cable; every loopback reaches every other"
    needs: ClassVar[frozenset[str]] = frozenset({"system", "links"})
    poll: ClassVar[float] = 0.1
    patience: ClassVar[float] = static.OTHERS
    """Seconds to wait for the other hosts to catch up while the cluster switches routing protocols."""

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._igps = configured_protocols(topology)
        self._border = border.daemons(topology)
        self._needed = frozenset({"zebra", "bfdd", *(igp.daemon for igp in self._igps), *self._border})
        self._signs, self._key = signs_ospf(topology), ""

    def further_needs(self) -> frozenset[str]:
        """Wait for the firewall if the mesh uses the management NIC, so that OSPF never listens to the whole LAN."""
        return frozenset({"firewall"} if any(cable.on_management for cable in self.topology.cables) else ())

    def render(self, node: Node) -> Files:
        """Return the node's routing configuration files.

        Until `prepare` has run, the files contain a placeholder instead of the OSPF authentication key.
        """
        return self._render(node, self._igps) if self._igps else static.render(self.topology, node)

    def _render(self, node: Node, igps: Sequence[Igp], *, watched: bool = True) -> Files:
        """Render FRR's files for the given protocols. If `watched` is false, the protocols do not use BFD."""
        env, topology = environment(__package__), self.topology
        facts = {"ospf": topology.ospf, "bfd": topology.bfd, "key_chain": self._key_chain(), "system_id": system_id}
        addressed = any(not igp.link_local for igp in igps)
        facts |= {"border": border.configuration(topology, node), "watched": watched and topology.bfd.enabled}
        facts["topology"] = topology
        conf = env.get_template("frr.conf.j2").render(
            node=node, igps=igps, addressed=addressed, accepted=accepted_routes.prefix_lists(topology), **facts
        )
        timers = slow_hosts.timers(topology)
        loader = text(env.get_template("vtysh.sh").render(timers=timers), mode=0o755)
        files = {CONF: _file(conf, secret=self._signs), DAEMONS: _file(self._daemons(igps)), VTYSH: loader}
        unit = env.get_template("frr.service.j2").render(timers=timers, routes=route_retry.UNIT)
        return {**files, DROP_IN: text(unit), **route_retry.files(self.topology)}

    def _daemons(self, igps: Sequence[Igp]) -> str:
        needed = {*(igp.daemon for igp in igps), *self._border}
        timers = slow_hosts.timers(self.topology)
        return environment(__package__).get_template("daemons.j2").render(needed=needed, vtysh=VTYSH, timers=timers)

    def _key_chain(self) -> str:
        if not self._signs:
            return ""
        template = environment(__package__).get_template("key.j2")
        return template.render(chain=parse.CHAIN, key=self._key or key.PLACEHOLDER, algorithm=key.ALGORITHM)

    async def prepare(self, cluster: Cluster) -> None:
        """Load or create the OSPF authentication key if packets are signed. Raises SecretsError if it is damaged.

        A running cluster whose FRR is too old for the default stays unsigned, and `doctor` reports that.
        """
        if self._signs and not self.topology.ospf.requires_signing:
            self._signs = not await key.hosts_unable_to_sign(cluster.hosts)
        if self._signs:
            self._key = await key.load_or_create(cluster, CONF)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Write FRR's files, then start FRR if daemons are missing or reload it if its configuration differs.

        When the routing protocol changes, the new protocol takes over before the old one stops.

        Raises RefusedError if FRR has a configuration that meshctl did not create, CommandError if FRR rejects the new
        configuration (which is then not installed), and WaitError if the other hosts do not switch to the new protocol.
        """
        if self._signs and not self._key:
            raise RuntimeError("prepare() must be called before apply()")
        if not self._igps:
            await static.apply(self.topology, node, host)
            await self._remove_frr(node, host, cluster)
            return
        seen = await self._observe(host)
        vty.refuse_foreign(host, seen)
        if seen.active and (former := self._replaced(seen)):
            await self._switch_protocol(node, cluster, seen, former)
            seen = await self._observe(host)
        await self._converge_with_held_routes(node, cluster, seen)
        if seen.static:
            await self._wait_for_routes(node, cluster)
            await static.remove_routes(self.topology, host, list(seen.static))

    async def _converge_with_held_routes(self, node: Node, cluster: Cluster, seen: FrrState) -> None:
        """Apply the configuration. If it changes OSPF's authentication, keep the routes until all hosts have it."""
        files, holds = self.render(node), seen.holds_routes
        conf = files[CONF].content.decode()
        if key.signing_digest(seen.running) != key.signing_digest(conf):
            holds |= await held_routes.hold(node, cluster, conf, self.patience)
        await self._converge(cluster.host(node), seen, files)
        if holds:
            await held_routes.release(node, cluster, conf, self.patience, lambda: self._route_gaps(cluster))

    async def _remove_frr(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Stop FRR and remove its configuration once all other hosts have static routes to this host."""
        if (await host.query(OURS, ok=None)).ok:
            await static.wait_for_others(node, cluster, host, self.patience)
            await stop(host, UNIT, reason="static routes replace FRR")
            files = (CONF, DAEMONS, VTYSH, DROP_IN, *route_retry.files(self.topology))
            await give_back(host, files, defaults=defaults(), reason="static routes replace FRR")

    def _replaced(self, seen: FrrState) -> list[Igp]:
        """Return the old routing protocols that still run on the host after the topology has switched protocols.

        A protocol is included only if a configured protocol takes over routing for the same IP version.
        """
        families = frozenset(family for igp in self._igps for family in igp.families)
        extra = seen.daemons - self._needed
        return [igp for igp in ALL if igp.daemon in extra and igp.families & families]

    async def _switch_protocol(self, node: Node, cluster: Cluster, seen: FrrState, former: list[Igp]) -> None:
        """Run the new routing protocol alongside the old one until all hosts have all routes, then stop the old one.

        The new protocol runs without BFD during the switch, because both protocols would share each BFD session. When
        the old daemon leaves a session, bfdd (FRR 10.3) reports the session as down to the peer. That would also take
        down the new protocol's adjacencies.
        """
        host, alone = cluster.host(node), self._render(node, self._igps, watched=False)
        if self._lacking(seen):
            both = {
                CONF: _file(_joined(alone[CONF], seen.saved or ""), secret=self._signs),
                DAEMONS: _file(self._daemons([*self._igps, *former])),
            }
            await self._converge(host, seen, both)
        await self._wait_for_routes(node, cluster)
        if self.topology.bfd.enabled:
            await self._converge(host, await self._observe(host), alone)
            await self._wait_until_stopped(node, cluster, former)

    async def _wait_until_stopped(self, node: Node, cluster: Cluster, former: list[Igp]) -> None:
        """Wait until the previous routing protocols have stopped on all hosts."""
        daemons = {igp.daemon for igp in former}

        async def probe() -> str:
            running = await cluster.each(lambda _, host: vty.daemons(host))
            names = [name for name, there in running.items() if not there or there & daemons]
            advice = "(run bootstrap on all hosts)"
            return f"the old daemon still runs, or FRR does not answer, on {', '.join(names)} {advice}" if names else ""

        what = f"{' and '.join(igp.label for igp in former)} to stop on all hosts before continuing"
        await cluster.host(node).until(what, probe, timeout=self.patience, every=0.3)

    async def _wait_for_routes(self, node: Node, cluster: Cluster) -> None:
        """Wait until every host has learned a route to every other loopback through the configured protocols.

        A route counts even if the host still prefers a different route.
        """
        what = f"{self._igps[0].label} routes on all hosts before continuing"
        await cluster.host(node).until(what, lambda: self._route_gaps(cluster), timeout=self.patience, every=0.3)

    async def _route_gaps(self, cluster: Cluster) -> str:
        """Describe the routes that the hosts have not learned yet, or return "" if there are none."""
        lacking = await cluster.each(self._missing_routes)
        names = [f"{name} ({', '.join(targets)})" for name, targets in lacking.items() if targets]
        return f"routes are missing on {'; '.join(names)} (run bootstrap on all hosts)" if names else ""

    async def _missing_routes(self, node: Node, host: Host) -> tuple[str, ...]:
        """Return the loopbacks to which the configured protocols have not yet learned any route."""
        argv = vtysh.show_command(*(show for igp in self._igps for show in igp.found))
        tables = vtysh.answers((await host.query(argv, ok=None)).stdout)
        known = {str(prefix).split("/")[0] for table in tables if isinstance(table, dict) for prefix in table}
        families = {family for igp in self._igps for family in igp.families}
        others = [other for other in self.topology.nodes if other.name != node.name]
        return tuple(to for other in others for to, _ in loopbacks(other, node, families) if to not in known)

    async def _observe(self, host: Host) -> FrrState:
        return await vty.observe(host, route_commands(self.topology), state_command(self.topology))

    def _lacking(self, seen: FrrState) -> frozenset[str]:
        return self._needed - seen.daemons

    async def _converge(self, host: Host, seen: FrrState, files: Files) -> None:
        wanted = files[CONF].content.decode()
        if not _same(seen.saved, wanted):
            await vty.check_syntax(host, wanted)
        written = await host.put(files)
        reason = self._restart_reason(seen, wanted)
        if written & {DROP_IN, route_retry.FILE}:
            await host.run(["systemctl", "daemon-reload"], reason="FRR's unit has changed")
        elif seen.stale:  # An interrupted run may have written the files without reloading systemd.
            await reload_if_stale(host, UNIT, route_retry.UNIT, reason="FRR's unit has changed")
        if not seen.enabled:
            await host.run(["systemctl", "enable", UNIT], reason="FRR would not start at boot")
        if reason:
            await vty.start_with(host, wanted, reason)
            await lost_entries.restore(self.topology, host, wanted)
            return
        if difference := parse.differences(wanted, seen.running):
            await self._prepare_reload(host, wanted, seen)
            await host.run(["systemctl", "reload", UNIT], reason=f"the running configuration {difference}")
        elif DAEMONS in written:
            await host.run(["systemctl", "reload", UNIT], reason="the list of FRR daemons has changed")
        else:
            if lost_entries.lost_lines(seen.shown, wanted):
                await lost_entries.restore(self.topology, host, wanted)
            await self._retry_routes(host, wanted, seen)
            return
        await vty.wait_for_configuration(host, wanted)
        await lost_entries.restore(self.topology, host, wanted)
        await self._retry_routes(host, wanted, seen)

    async def _retry_routes(self, host: Host, wanted: str, seen: FrrState) -> None:
        """Reinstall routes that the kernel refused, and start meshctl-frr-routes.service. FRR is not restarted."""
        if seen.refused:
            await route_retry.reinstall_routes(host, wanted, seen.refused)
        await route_retry.start_service(host, seen.attendant)

    def _restart_reason(self, seen: FrrState, wanted: str) -> str:
        """Return why FRR must be started or restarted, or "" if a reload is sufficient."""
        lacking = self._lacking(seen)
        # A missing daemon that was already enabled has crashed. A reload starts a newly enabled daemon, provided that
        # another routing daemon is running.
        if not seen.active or lacking & seen.switched_on or not seen.daemons & _speakers():
            return f"not running: {', '.join(sorted(lacking))}" if lacking else "FRR's unit is not active"
        if _same(seen.saved, wanted) and _ROUTER.search(wanted) and not _ROUTER.search(seen.running):
            return "FRR has not read its configuration"
        if "fabricd" in self._needed and (other := parse.names(seen.running) - parse.names(wanted)):
            return f"FRR still announces the previous host name {', '.join(sorted(other))}"
        if seen.unsourced & {protocol for igp in self._igps for protocol in igp.kernel}:
            return "routes lack their source address, which zebra sets only on new routes"
        return ""

    async def _prepare_reload(self, host: Host, wanted: str, seen: FrrState) -> None:
        """Apply the configuration changes that cannot be left to frr-reload.

        frr-reload cannot remove the settings of an unwanted interface, sets the source address of routes too late, may
        use a prefix list before it exists, and would write the OSPF authentication key to its log.
        """
        await vty.remove_foreign_lines(host, parse.foreign_lines(wanted, seen.running))
        # A new daemon has routes before frr-reload configures zebra, and zebra does not update existing routes.
        if self._lacking(seen):
            await vty.load_lines(
                host, parse.sources(wanted), reason="the source address must be set before a new daemon adds routes"
            )
        elif not parse.config_lines(parse.sources(wanted)) <= parse.config_lines(seen.running):
            await vty.load_lines(host, parse.sources(wanted), reason="the list of accepted routes has changed")
            await lost_entries.restore(self.topology, host, wanted)
        if self._key and parse.routing_key(seen.running) != self._key:
            reason = "the running configuration lacks the cluster's OSPF authentication key"
            await vty.load_lines(host, self._key_chain(), reason=reason)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check adjacencies on both ends of every cable, BFD, kernel routes and pings between all loopbacks."""
        problems = await self._problems(cluster)
        if problems:
            return [*problems, *await self._other_keys(cluster)]
        return await ping_problems(self.topology, cluster.hosts)

    async def _problems(self, cluster: Cluster) -> list[Problem]:
        if not self._igps:
            found = await cluster.each(lambda node, host: static.problems(self.topology, node, host))
            return [problem for problems in found.values() for problem in problems]
        looks = await cluster.each(lambda node, host: read_routing(self.topology, node, host))
        return [p for node in self.topology.nodes for p in routing_problems(self.topology, node, looks[node.name][0])]

    async def _other_keys(self, cluster: Cluster) -> list[Problem]:
        others = await key.other_keys(cluster.hosts) if self._signs else {}
        return [different_key_problem(name, same) for name, same in others.items()]


def _same(saved: str | None, wanted: str) -> bool:
    return saved is not None and same_but_for_comments(CONF, saved.encode(), wanted.encode())


def _speakers() -> frozenset[str]:
    return frozenset(igp.daemon for igp in ALL)


def _file(content: str, *, secret: bool = False) -> File:
    return text(content, mode=0o640, owner="frr", group="frr", secret=secret)


def _joined(new: File, former: str) -> str:
    """Concatenate two FRR configurations. `new` comes last, so its settings override the same settings in `former`."""
    return f"{former.removesuffix(_END)}{new.content.decode()}"
