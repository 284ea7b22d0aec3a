# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `certify` command, which measures links, failover times, disks or the loss of a host."""

import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from datetime import UTC, datetime
from functools import partial
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.prompt.consent import ask
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import coloured, emit_json
from meshctl.cli.view.wrapping import echo, echo_lines

if TYPE_CHECKING:
    from collections.abc import Sequence

    from meshctl.certify.facts import Measured
    from meshctl.certify.verdicts import Check
    from meshctl.contract.cluster import Cluster
    from meshctl.host.ssh import SshHost
    from meshctl.operations.run_log import RunLog
    from meshctl.topology import Topology

Peer = IPv4Address | IPv6Address | None
Lock = Callable[[], AbstractAsyncContextManager[None]]
Measure = Callable[["Cluster", Lock], Awaitable["Measured"]]


@click.command(
    short_help="Measure links, disks or the loss of a host.",
    epilog=examples("certify", "certify --failover --html report.html"),
)
@topology_argument
@click.option("--failover", is_flag=True, help="Take down each cable in turn, and measure how long traffic is lost.")
@click.option(
    "--disks",
    is_flag=True,
    help="Measure disks instead of links. Writes test data to empty disks and then erases that data.",
)
@click.option("--overlay", is_flag=True, help="Measure the OVN network between test containers instead of links.")
@click.option(
    "--peer",
    type=ip_address,
    metavar="ADDRESS",
    help="With --overlay: also send to `iperf3 --server` on this machine in the LAN.",
)
@click.option("--host-loss", is_flag=True, help="Cut each host off in turn, and measure what instances feel.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation before taking cables or hosts down.")
@click.option(
    "--html", type=click.Path(path_type=Path, dir_okay=False), help="Also write the report to this HTML file."
)
@click.pass_obj
def certify(options: Options, /, topology: Path, *, yes: bool, html: Path | None, peer: Peer, **tests: bool) -> int:
    """Measure the MTU, errors, throughput and latency of every link in both directions, and compare the clocks.

    With --failover, each cable is taken down in turn, once as a sudden failure and once as planned maintenance. Packets
    sent every 10 ms between all hosts show how long traffic is lost. A cable that is a host's last path is skipped. If
    the run is interrupted, the hosts bring their links back up automatically.

    With --disks, the command instead reports whether the topology's disks are suitable for Ceph, before or after
    bootstrap. Only empty disks are written to. On a running cluster, the Ceph pools are measured as well. For a
    comparison, the write cache of an empty disk is disabled and the CPU governor is changed, each for some seconds.

    With --overlay, the command instead measures the throughput between test containers, and its cost in CPU time.

    With --host-loss, each host of a healthy cluster is cut off in turn, after its instances have moved away. Test
    instances show how long writes stall, how soon a lost instance runs again, and whether a write was lost.

    Exits with 4 if a threshold in the topology is not met.
    """
    from meshctl.certify.verdicts import Verdict, worst
    from meshctl.errors import UsageError
    from meshctl.topology import load

    chosen = [f"--{name.replace('_', '-')}" for name in ("failover", "disks", "overlay", "host_loss") if tests[name]]
    if len(chosen) > 1:
        raise UsageError(f"{' and '.join(chosen)} cannot be used together", advice="Run one after the other.")
    if peer and not tests["overlay"]:
        raise UsageError("--peer applies only to the test of the instances' network", advice="Add --overlay.")

    loaded = load(topology)
    if tests["failover"] and not yes:
        ask(options, loaded, "Test failover by briefly disabling one link at a time in")
    if tests["host_loss"]:
        measure = _drill(loaded, options, yes=yes)
    elif tests["overlay"]:
        measure = partial(_measure_overlay, peer=peer)
    else:
        measure = partial(_measure, failover=tests["failover"], disks=tests["disks"])
    measured, checks = _measure_and_log(loaded, options, measure)
    if html:
        _write(html, measured, checks)
    _show(measured, checks, options)
    return UNHEALTHY if worst(checks) is Verdict.FAIL else 0


def _measure_and_log(topology: "Topology", options: Options, measure: Measure) -> "tuple[Measured, tuple[Check, ...]]":
    """Take and evaluate the measurements, and record progress and results in the run log."""
    import asyncio

    from meshctl.certify.document import as_json
    from meshctl.certify.verdicts import evaluate_measurements
    from meshctl.contract.cluster import Cluster
    from meshctl.operations.connection import connect_all_hosts
    from meshctl.operations.run_log import RunLog

    def say(text: str) -> None:
        echo(text, err=True)
        log.note("noted", text=text)

    async def connect_and_measure() -> "Measured":
        async with connect_all_hosts(topology, options, state, accept_new=False) as hosts:
            cluster = Cluster(topology, hosts, state, note=say)
            return await measure(cluster, partial(_cluster_lock, cluster, hosts, log))

    state = options.state(topology)
    state.ensure()
    with RunLog.of("certify", state.runs, options.log_file) as log:
        measured = asyncio.run(connect_and_measure())
        checks = evaluate_measurements(measured)
        log.note("run_finished", **as_json(measured, checks))
    return measured, checks


async def _measure_overlay(cluster: "Cluster", lock: Lock, *, peer: Peer) -> "Measured":
    from meshctl.certify.facts import Measured
    from meshctl.certify.overlay import measure_overlay

    async with lock():
        return Measured(cluster.topology, overlay=await measure_overlay(cluster, cluster.note, peer))


async def _measure(cluster: "Cluster", lock: Lock, *, failover: bool, disks: bool) -> "Measured":
    from meshctl.certify.disks import measure_disks
    from meshctl.certify.facts import Measured
    from meshctl.certify.measure import Links, clocks
    from meshctl.certify.pools import measure_pools
    from meshctl.certify.rehearse import rehearse

    topology, say = cluster.topology, cluster.note
    if disks:
        async with lock():
            return Measured(topology, disks=await measure_disks(cluster, say), pools=await measure_pools(cluster, say))
    links, offsets = await Links(cluster, say).measure(), await clocks(cluster)
    if not failover:
        return Measured(topology, links, offsets)
    async with lock():
        cuts = await rehearse(cluster, {link.cable for link in links if not link.answers}, say)
    return Measured(topology, links, offsets, cuts)


def _drill(topology: "Topology", options: Options, *, yes: bool) -> Measure:
    """Return the measurement of --host-loss, which first says what the owner's instances will feel, and asks."""
    from meshctl.certify import host_loss
    from meshctl.certify.facts import Measured
    from meshctl.cli.prompt.moves import AND_BACK, announcement

    announce = announcement(options, topology, "Cut each host off in turn in", yes=yes, remark=AND_BACK)
    stall = "about five seconds" if topology.fails_over_fast else "about half a minute"

    async def measure(cluster: "Cluster", lock: Lock) -> "Measured":
        moves = await host_loss.forecast(cluster)
        echo(f"For each host, the disks and the network of all instances will pause for {stall}.", err=True)
        await announce(moves)
        async with lock():
            return Measured(topology, host_losses=await host_loss.drill(cluster, cluster.note))

    return measure


@asynccontextmanager
async def _cluster_lock(cluster: "Cluster", hosts: "Mapping[str, SshHost]", log: "RunLog") -> AsyncIterator[None]:
    """Hold the cluster lock, so that no other run changes the hosts during a test."""
    from meshctl.agent import reserved
    from meshctl.host.clusterlock import locked
    from meshctl.host.holder import Holder

    holder = Holder.here(log.files[0].stem)
    async with locked(hosts, holder, say=cluster.note), cluster.reservations.published(hosts, holder, reserved.CABLES):
        log.note("locked", holder=str(holder))
        yield


def _write(path: Path, measured: "Measured", checks: "Sequence[Check]") -> None:
    from meshctl.certify.page import page
    from meshctl.errors import UsageError

    try:
        path.write_text(page(measured, checks, datetime.now(UTC)), encoding="utf-8")
    except OSError as error:
        raise UsageError(
            f"{path} cannot be written: {error.strerror}", advice="Choose a different path for --html."
        ) from error


def _show(measured: "Measured", checks: "Sequence[Check]", options: Options) -> None:
    if options.json:
        from meshctl.certify.document import as_json

        emit_json("certify", as_json(measured, checks))
        return
    from meshctl.certify.text import lines

    echo_lines(lines(measured, checks, coloured(sys.stdout)))
