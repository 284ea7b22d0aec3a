"""Keep the timers of all monitors equal. With unequal timers, two of three monitors elect without end.

The configuration database changes all monitors together. `timeouts.slow` must apply before the first quorum, so its
values are in ceph.conf, which overrides the database and is read only when a monitor starts.
"""

import json
from collections.abc import Iterable, Iterator, Mapping

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error, split
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services import slow_hosts
from meshctl.services.ceph import Command, ask, mon_socket, tell
from meshctl.services.parsing import parser
from meshctl.topology import Node, Topology

from .settings import Present

NAMES = ("mon_election_timeout", "mon_lease")
_STOCK = "5"

Running = Mapping[str, Mapping[str, float]]
"""The timers of each monitor that answers."""


async def read_all(cluster: Cluster) -> Running:
    """Ask each monitor through its admin socket, which works without a quorum."""
    answers = await cluster.each(lambda node, host: answer_or_error(_read(node, host)), cluster.topology.voters)
    return split(answers)[0]


async def _read(node: Node, host: Host) -> dict[str, float]:
    answers = await ask(host, *({"prefix": "config get", "var": name, "to": mon_socket(node.name)} for name in NAMES))
    return {name: answer.read(_seconds) for name, answer in zip(NAMES, answers, strict=True)}


@parser
def _seconds(config_get: str) -> float:
    (value,) = json.loads(config_get).values()
    return float(value)


async def equalize(cluster: Cluster, running: Running, present: Present, changes: Iterable[Command]) -> None:
    """Give each monitor that does not follow the database the timers that it would have after a restart.

    `running` and `present` were read before the `changes` of the database.
    """
    timers, after = slow_hosts.timers(cluster.topology), dict(present)
    for change in changes:
        after[change["who"], change["name"]] = change.get("value", "")

    async def adjust(node: Node, host: Host) -> None:
        commands = []
        for name, seconds in running.get(node.name, {}).items():
            wanted = timers.ceph_lease if timers.slow else _in_database(after, node, name)
            if seconds != wanted and (timers.slow or await _ignores_database(node, host, name)):
                commands.append(
                    {"prefix": "config set", "var": name, "val": [str(wanted)], "to": mon_socket(node.name)}
                )
        if commands:
            await tell(host, commands, reason="all monitors must have the same timers")

    await cluster.each(adjust, cluster.topology.voters)


async def _ignores_database(node: Node, host: Host, name: str) -> bool:
    """Return whether a monitor has a value from ceph.conf or from its admin socket."""
    (answer,) = await ask(host, {"prefix": "config diff", "to": mon_socket(node.name)})
    return name in answer.read(_local_options)


@parser
def _local_options(config_diff: str) -> set[str]:
    return {name for name, sources in json.loads(config_diff)["diff"].items() if sources.keys() & {"file", "override"}}


def _in_database(present: Present, node: Node, name: str) -> float:
    values = (present.get((who, name)) for who in (f"mon.{node.name}", "mon", "global"))
    return float(next(filter(None, values), _STOCK))


def problems(topology: Topology, running: Running) -> Iterator[Problem]:
    """Yield a problem for each timer that differs between monitors."""
    for name in NAMES:
        values = {host: timers[name] for host, timers in running.items()}
        if len(set(values.values())) > 1:
            odd = min(values, key=lambda host: list(values.values()).count(values[host]))
            yield Problem(
                odd,
                "the monitors have different timers, and may find no quorum when a host is lost",
                f"the same {name} everywhere",
                ", ".join(f"{seconds:g} s on {host}" for host, seconds in values.items()),
                f"ceph daemon mon.{odd} config get {name}",
                f"Run `ceph config rm mon.{odd} {name}`, and then `meshctl bootstrap {topology.source}`.",
            )
