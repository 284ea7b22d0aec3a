"""Start and observe the instances of a twin."""

import asyncio
from collections.abc import Collection, Sequence
from functools import partial
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout, WaitError
from meshctl.host.wait import until
from meshctl.services import incus
from meshctl.services.incus.database import read_inventory
from meshctl.services.incus.ports import why_closed
from meshctl.topology import Topology
from meshctl.topology.instances import Entry, entries

from .result import Issue
from .twin import Hosts

_START = 600


async def start_times(hosts: Hosts) -> dict[str, str]:
    """Return the time at which each running instance was started, by [PROJECT/]NAME."""

    def parse(instances: Any) -> dict[str, str]:
        running = (one for one in instances if one["status"] == "Running")
        return {f"{one['project']}/{one['name']}".removeprefix("default/"): one["last_used_at"] for one in running}

    return await incus.read(next(iter(hosts.values())), "/1.0/instances?recursion=1&all-projects=true", parse)


async def not_running(hosts: Hosts, names: Collection[str]) -> str:
    """Describe which of the named instances are not running, or return "" if all are."""
    try:
        stopped = sorted(set(names) - (await start_times(hosts)).keys())
    except (CommandError, CommandTimeout) as error:
        return f"Incus does not answer: {error}"
    return f"these instances are not running: {', '.join(stopped)}" if stopped else ""


async def start_instances(hosts: Hosts, names: Collection[str]) -> list[Issue]:
    """Start the named instances in their configured order, and return a problem for each that does not start."""
    existing = {str(one): one for one in (await read_inventory(next(iter(hosts.values())))).instances}
    problems = [Issue(name, "the instance was not restored") for name in names if name not in existing]
    for one in (one for name, one in existing.items() if name in names):
        argv = ["incus", "start", "--project", one.project, "--", one.name]
        result = await hosts[one.member].run(argv, reason="a restored instance must start", timeout=_START, ok=None)
        if not result.ok:
            problems.append(Issue(str(one), "the instance does not start", result.stderr.strip()))
    return problems


def entries_with_ports(topology: Topology, names: Collection[str]) -> list[Entry]:
    """Return the entries in `incus.instances` that belong to the named instances and have a port."""
    return [entry for entry in entries(topology.incus.instances) if entry.section.port and str(entry) in names]


async def closed_ports(cluster: Cluster, expected: Sequence[Entry]) -> list[Issue]:
    """Wait for the port of each instance, and return a problem for each port that does not answer."""
    seconds = cluster.topology.timeouts.of_gate()

    async def check(entry: Entry) -> Issue | None:
        try:
            await until("the port", partial(why_closed, cluster, entry), timeout=seconds, every=1)
        except WaitError as error:
            return Issue(str(entry), f"port {entry.section.port} did not answer within {seconds:g} s", error.seen)
        return None

    return [problem for problem in await asyncio.gather(*map(check, expected)) if problem]
