"""Cut each host off in turn, and measure what instances feel. The owner's instances leave the host first."""

import asyncio
import json
import time
from contextlib import suppress
from dataclasses import replace

from meshctl.agent import fencing, reserved
from meshctl.agent.healing.facts import HealingRecord
from meshctl.condition.gather import examine
from meshctl.condition.margin import may_fail
from meshctl.condition.safeguards import SAFEGUARDS
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import State
from meshctl.contract.maintenance import Move, any_other_host
from meshctl.contract.membership import despite_errors
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.roles.instances import maintenance
from meshctl.services.ceph import ask, tell
from meshctl.topology import Node

from . import writers
from .facts import HostLoss
from .isolation import isolated
from .measure import Say
from .writers import Report

OBSERVED = 15
"""The seconds for which a host stays cut off at least, because a stall can begin some seconds after the cut."""
RESTARTED = 150
"""The seconds beyond `incus.healing_delay` within which all test instances must write again."""
RETURNED = 600
"""The seconds within which a host must be back in service after it is reconnected."""
_ANSWERS = 30


async def forecast(cluster: Cluster) -> list[Move]:
    """Return what will happen to the owner's instances. Raises RefusedError unless any one host may fail."""
    topology = cluster.topology
    if not topology.heals:
        advice = "The drill needs three voters, and `incus.healing` must not be off."
        raise RefusedError(cluster.leader.name, "this cluster does not restart a lost host's instances", advice=advice)
    if fault := await _fault(cluster):
        advice = f"Run `meshctl doctor {topology.source}`, and fix the problems first."
        raise RefusedError(cluster.leader.name, f"no host is cut off, because {fault}", advice=advice)
    return await maintenance.forecast(cluster, topology.nodes, topology.nodes)


async def _fault(cluster: Cluster) -> str:
    quiet = Cluster(cluster.topology, cluster.hosts, cluster.state)  # The checks would repeat their notes.
    examined = await examine(quiet, patience=cluster.topology.timeouts.stretched(_ANSWERS))
    reports = {name: report for name, report in examined.conditions.items() if name != SAFEGUARDS}
    if replace(examined, conditions=reports).state is not State.HEALTHY:
        return examined.headline
    reasons = ((node, reason) for node in cluster.topology.nodes for reason in may_fail(examined.facts, node.name))
    return next((f"the cluster needs {node.name}: {reason}" for node, reason in reasons), "")


async def drill(cluster: Cluster, say: Say) -> tuple[HostLoss, ...]:
    """Test one host after another under the cluster lock. The drill ends at the first host that fails it."""
    results: list[HostLoss] = []
    for node in cluster.topology.nodes:
        await cluster.leader.until("a healthy cluster", lambda: _fault(cluster), timeout=RETURNED, every=2)
        async with cluster.reservations.reserve(reserved.host(node.name)):
            results.append(await _test_host(cluster, node, say))
        if results[-1].failed or results[-1].lost:
            break
    return tuple(results)


async def _test_host(cluster: Cluster, node: Node, say: Say) -> HostLoss:
    host, other = cluster.host(node), any_other_host(node, cluster)
    say(f"moving the instances off {node.name}, and starting the test instances")
    await maintenance.drain(node, host, cluster)
    record = await _healing_record(other, node)
    async with writers.running_writers(cluster), cluster.reservations.suspended():
        say(f"cutting {node.name} off")
        result, acknowledged = await _cut_off(cluster, node)
        say(f"waiting until {node.name} is back in service")
        await _await_return(host, other, node)
        result = replace(result, lost=await writers.count_lost(cluster, other, acknowledged))
    if node in cluster.topology.instance_hosts:
        await tell(other, [record.store_command(node.name)], reason="a drill does not count as a failure of the host")
    await maintenance.restore(node, host, cluster)
    await maintenance.bring_back(node, host, cluster)
    return result


async def _cut_off(cluster: Cluster, node: Node) -> tuple[HostLoss, list[Report]]:
    """Return the result without the lost writes, and all that the test instances have acknowledged."""
    host, limit = cluster.host(node), cluster.topology.incus.healing_delay + RESTARTED
    watch = _Watch(host, [one for one in cluster.hosts.values() if one is not host])
    async with isolated(cluster.topology, host, limit + _ANSWERS):
        await watch.begin()
        with suppress(WaitError):  # `missing` says below what did not happen.
            await host.until("the test instances to write again", watch.missing, timeout=limit, every=0.25, rest=0)
        failed = await watch.missing()
        survivors = await watch.on_survivors(last=False)
    stall = writers.longest_stall(one for one in survivors if one.mac != watch.victim)
    acknowledged = [*watch.old_copy, *survivors]
    return HostLoss(node.name, stall, watch.restart, len(acknowledged), failed=failed), acknowledged


class _Watch:
    """The progress of the test instances while one host is cut off."""

    def __init__(self, host: Host, others: list[Host]) -> None:
        self._host, self._others = host, others
        self._began = 0.0
        self._observed: dict[str, int] | None = None
        self.old_copy: set[Report] = set()
        """The reports of the instance on the host that is cut off, until that host kills it."""
        self.victim = ""
        self.restart: float | None = None

    async def begin(self) -> None:
        self._began = time.monotonic()
        self.old_copy = set(await writers.reports(self._host))
        self.victim = next((one.mac for one in self.old_copy), "")

    async def on_survivors(self, *, last: bool) -> list[Report]:
        found = await asyncio.gather(*(writers.reports(host, last=last) for host in self._others))
        return [one for own in found for one in own]

    async def missing(self) -> str:
        """Return what has not happened yet, or "" when all instances write without the host."""
        self.old_copy |= set(await writers.reports(self._host, last=True))
        latest = {one.mac: one.number for one in await self.on_survivors(last=True)}
        elapsed = time.monotonic() - self._began
        if self.restart is None and self.victim in latest:
            self.restart = elapsed
        if self.victim and self.restart is None:
            return "the host's test instance was not started on another host"
        if self._observed is None and elapsed > float(self._host.patience(OBSERVED)):
            self._observed = latest
        if self._observed is None or any(latest.get(mac, 0) <= number for mac, number in self._observed.items()):
            return "a test instance on another host does not write"
        return ""


async def _healing_record(host: Host, node: Node) -> HealingRecord:
    (answer,) = await ask(host, {"prefix": "config-key dump", "key": fencing.KEYS})
    return HealingRecord.of(node.name, answer.read(json.loads))


async def _await_return(host: Host, other: Host, node: Node) -> None:
    async def away() -> str:
        return "healing has not yet returned it to service" if (await _healing_record(other, node)).out else ""

    await host.until("the end of the drill", despite_errors(away), timeout=RETURNED, every=1)
    await maintenance.wait_for_database(host)
