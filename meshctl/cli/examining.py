# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Query the cluster's health and its logs within a time limit, even while hosts are down."""

import time
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

import click
from click.core import ParameterSource

from meshctl.cli.options import Options, Seconds

if TYPE_CHECKING:
    from collections.abc import AsyncIterator
    from datetime import datetime

    from meshctl.condition.addresses import AddressCache
    from meshctl.condition.gather import Examination
    from meshctl.condition.timeline.model import Timeline
    from meshctl.contract.cluster import Cluster
    from meshctl.errors import HostError
    from meshctl.topology import Topology

COLOURS = {"healthy": "green", "degraded": "yellow", "broken": "red", "unknown": "yellow"}

_MIN_QUERY_TIME = 0.5
"""The minimum time for health queries in seconds, which applies when slow logins have used up most of `--timeout`."""
_CONNECT_SHARE, _LONGEST_CONNECT = 0.3, 3.5
"""The share of `--timeout` that a TCP connection may take, and its limit in seconds on a host that is not slow.

Linux repeats a lost SYN after 1 s and after 3 s, so the default allows for one lost packet.
"""


timeout_option = click.option(
    "--timeout",
    type=Seconds(0.5, 600),
    default=5.0,
    show_default=True,
    metavar="SECONDS",
    help="How long hosts and daemons may take to answer.",
)


def json_state(state: str) -> str:
    """Return the value of the JSON key `state`, whose schema has three values. The key `verdict` has all four."""
    return "broken" if state == "unknown" else state


def patience(topology: "Topology", seconds: float) -> float:
    """Return the value of `--timeout`. Its default is multiplied by `timeouts.slow`."""
    source = click.get_current_context().get_parameter_source("timeout")
    return topology.timeouts.stretched(seconds) if source is ParameterSource.DEFAULT else seconds


@asynccontextmanager
async def reachable_hosts(
    topology: "Topology", options: Options, seconds: float
) -> "AsyncIterator[tuple[Cluster, dict[str, HostError]]]":
    """Yield a cluster of the hosts that accept a login within `seconds`, and the errors of the other hosts."""
    from meshctl.contract.cluster import Cluster
    from meshctl.operations.connection import probe_hosts

    state = options.state(topology)
    knock = max(1, min(_CONNECT_SHARE * seconds, topology.timeouts.stretched(_LONGEST_CONNECT)))
    async with probe_hosts(topology, options, state, knock=knock, login=seconds) as (hosts, errors):
        yield Cluster(topology, hosts, state), {error.host: error for error in errors}


async def examination(
    topology: "Topology",
    options: Options,
    seconds: float,
    *,
    activity: bool = False,
    advice: bool = False,
    addresses: "AddressCache | None" = None,
) -> "Examination":
    """Query the cluster's health. Unresponsive hosts and daemons are listed in the result and raise no error.

    With `advice`, a bootstrap that the result advises is previewed, which can take another `seconds`. So can
    asking the instances for their `addresses`.
    """
    import meshctl.operations.connection  # noqa: F401  (see the next comment)
    from meshctl.condition.gather import abilities, examine
    from meshctl.engine.discovery import discover

    discover(), abilities()  # Import before the timeout starts, because imports can take seconds on a busy machine.
    began = time.monotonic()
    async with reachable_hosts(topology, options, seconds) as (cluster, away):
        left = max(_MIN_QUERY_TIME, seconds - (time.monotonic() - began))
        found = await examine(cluster, away, patience=left, activity=activity)
        found = replace(found, patience=seconds)  # The advice refers to --timeout, which includes the login.
        if addresses:
            found = await addresses.add_to(found, cluster, seconds)
        if not advice or (found.state == "healthy" and not found.advisories):
            return found
        from meshctl.operations.bootstrap_advice import with_workable_advice

        return await with_workable_advice(found, cluster, seconds)


async def timeline_of(
    topology: "Topology", options: Options, seconds: float, since: "datetime | None" = None
) -> "Timeline":
    """Build the timeline from the logs of the hosts that answer. By default it covers the last 24 hours."""
    from meshctl.condition.timeline.build import fetch_timeline

    async with reachable_hosts(topology, options, seconds) as (cluster, away):
        return await fetch_timeline(cluster, away, seconds, since)
