"""The time role, which checks that the hosts' clocks agree."""

import asyncio
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error, split
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output
from meshctl.topology import Node

from .parse import Source, Tracking, sources, tracking

LIMIT = 0.05
"""The clock offset in seconds at which Ceph's monitors warn (mon_clock_drift_allowed)."""

_TRACKING = ("chronyc", "-c", "-n", "tracking")
_SOURCES = ("chronyc", "-c", "-n", "sources")
_NAMED_SOURCES = ("chronyc", "-c", "-N", "sources")


@dataclass(frozen=True, slots=True)
class Clock:
    """The state that one host's chronyd reports."""

    tracking: Tracking
    sources: Mapping[str, Source]

    @property
    def elected(self) -> bool:
        """Whether the host uses its local clock and has not selected any other source.

        Both conditions are needed, because chronyd keeps reporting the local clock until the first update from a newly
        selected source. On a busy machine with noisy measurements, that update has taken as long as 50 s.
        """
        return self.tracking.local and not any(source.selected for source in self.sources.values())


class Time(Role):
    """The role that checks clock synchronisation. It changes nothing."""

    name = "time"
    summary = "Every clock is synchronised to a time source or to a node elected as the source, within 50 ms."
    needs = frozenset({"system", "frr"})
    poll = 0.5

    def gate_timeout(self) -> float:
        """Return the timeout of the health check, which is at most one minute.

        The hosts need about five seconds to elect a time source, or longer if one of them starts late.
        """
        return min(60.0, self.topology.timeouts.gate)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that all clocks are synchronised and agree, and that at most one host uses its local clock."""
        clocks = await cluster.each(read_clock)
        for host, servers in (silent_servers(clocks) | await silent_configured_servers(cluster)).items():
            cluster.note(
                f"{host}: no answer yet from its time servers ({servers}); check that outbound UDP port 123 is open"
            )
        return self.judge(clocks)

    def judge(self, clocks: Mapping[str, Clock | None]) -> list[Problem]:
        """Return the problems with the clocks of the given hosts."""
        local = [name for name, clock in clocks.items() if clock and clock.elected]
        asked = [node for node in self.topology.nodes if node.name in clocks]
        return [problem for node in asked for problem in self._check(node, clocks[node.name], local)]

    def _check(self, node: Node, clock: Clock | None, local: list[str]) -> Iterator[Problem]:
        if clock is None:
            yield Problem(
                node.name, "chronyd does not answer", "a running chronyd", "no answer", " ".join(_TRACKING),
                bootstrap_first(f"Run `meshctl bootstrap {self.topology.source}` to start chronyd."),
                unit="chrony.service",
            )  # fmt: skip
        elif (not clock.tracking.synchronised or node.name in local[1:]) and not self._has_peer_source(node, clock):
            yield Problem(
                node.name, "chronyd has no other node as a source", "all other nodes", "no other node",
                " ".join(_SOURCES), "The host's chrony.conf lacks Debian's default line `confdir /etc/chrony/conf.d`. "
                "Add the line, then run `systemctl restart chrony`.",
            )  # fmt: skip
        elif not clock.tracking.synchronised:
            yield Problem(
                node.name, "the clock has no source", "a time server or another node", "not synchronised",
                " ".join(_SOURCES), "Check that this host can reach its time servers or the other nodes (UDP 123).",
            )  # fmt: skip
        elif node.name in local and node.name != local[0]:
            yield Problem(
                node.name, "chronyd uses the local clock as its source", f"the elected source {local[0]}",
                "the local clock", " ".join(_SOURCES),
                "Check that UDP port 123 is open between the loopbacks. "
                "If `chronyc activity` shows offline sources, run: chronyc online",
            )  # fmt: skip
        elif abs(clock.tracking.offset) >= LIMIT:
            yield Problem(
                node.name, "the clock is off", f"less than {LIMIT:g} s", f"{clock.tracking.offset:+.3f} s",
                " ".join(_TRACKING), "chrony corrects the offset slowly. To correct it now, run: chronyc makestep",
            )  # fmt: skip
        else:
            yield from self._offsets(node, clock)

    def _has_peer_source(self, node: Node, clock: Clock) -> bool:
        others = {str(other.loopback) for other in self.topology.nodes if other != node}
        return not others or bool(others & clock.sources.keys())

    def _offsets(self, node: Node, clock: Clock) -> Iterator[Problem]:
        for peer in self.topology.nodes:
            source = clock.sources.get(str(peer.loopback))
            if source and source.fresh and abs(source.offset) >= LIMIT:
                yield Problem(
                    node.name, f"the clocks of {node.name} and {peer.name} differ", f"less than {LIMIT:g} s",
                    f"{source.offset:+.3f} s", " ".join(_SOURCES),
                    "chrony corrects the offset slowly. To correct it now, run: chronyc makestep",
                )  # fmt: skip


def silent_servers(clocks: Mapping[str, Clock | None]) -> dict[str, str]:
    """Find the hosts that get no answer from any time server, and map each to the addresses of its servers.

    Without time servers, the hosts' clocks still agree with each other, but may drift from the correct time.
    """
    found = {}
    for name, clock in clocks.items():
        servers = [source for source in clock.sources.values() if source.server] if clock else []
        if servers and not any(server.heard for server in servers):
            found[name] = ", ".join(server.address for server in servers)
    return found


async def silent_configured_servers(cluster: Cluster) -> dict[str, str]:
    """Map each reachable host to the servers in `ntp` that do not answer it or whose names it cannot resolve."""

    async def silent(host: Host) -> str:
        listed = parse_output(host.name, _NAMED_SOURCES, sources, (await host.query(_NAMED_SOURCES)).stdout)
        heard = {name for name, source in listed.items() if source.heard}
        return ", ".join(name for name in map(str, cluster.topology.ntp) if name not in heard)

    if not cluster.topology.ntp:
        return {}
    answers, _ = split(await cluster.each(lambda _node, host: answer_or_error(silent(host))))
    return {name: servers for name, servers in answers.items() if servers}


async def read_clock(_: Node, host: Host) -> Clock | None:
    """Return the state of the host's clock, or None if chronyd does not answer."""
    tracked, listed = await asyncio.gather(host.query(_TRACKING, ok=None), host.query(_SOURCES, ok=None))
    if not (tracked.ok and listed.ok):
        return None
    return Clock(
        parse_output(host.name, _TRACKING, tracking, tracked.stdout),
        parse_output(host.name, _SOURCES, sources, listed.stdout),
    )
