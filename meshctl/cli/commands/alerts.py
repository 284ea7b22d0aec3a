# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `alerts test` command, which checks that notifications can be sent."""

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.helptext import examples
from meshctl.cli.options import Group, Options
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import emit_json, one_line
from meshctl.cli.view.wrapping import echo

if TYPE_CHECKING:
    from meshctl.contract.alerting import Delivery
    from meshctl.topology import Topology


@click.group("alerts", cls=Group, short_help="Test the cluster's alert notifications.", epilog=examples("alerts test"))
def group() -> None:
    """Test the notification channels in the topology's `monitoring` section."""


@group.command("test", short_help="Send a test message through every channel.", epilog=examples("alerts test"))
@topology_argument
@click.pass_obj
def send_test(options: Options, topology: Path) -> int:
    """Send a test message from each monitoring host through every channel, and report whether it was accepted.

    Exits with 4 if a message could not be sent. This command changes nothing and takes no lock.
    """
    import asyncio

    from meshctl.errors import UsageError
    from meshctl.topology import load

    loaded = load(topology)
    bootstrap = options.line("bootstrap", loaded)
    if not (loaded.monitoring and loaded.monitoring.channels):
        advice = f"Add a mail, ntfy, matrix or webhook channel (see docs/how-to/alerts.md), then run: {bootstrap}"
        raise UsageError(f"{topology} has no notification channel in `monitoring`", advice=advice)
    sent = asyncio.run(_send(options, loaded))
    failed = any(delivery.failure for delivery in sent)
    if options.json:
        emit_json("alerts-test", {"ok": not failed, "messages": [asdict(delivery) for delivery in sent]})
    else:
        for delivery in sent:
            result = f"not sent: {one_line(delivery.failure)}" if delivery.failure else "sent"
            echo(f"{delivery.host}  {delivery.channel:7}  {result}")
        echo(f"Fix this, then run: {bootstrap}" if failed else "Check that all messages arrive.")
    return UNHEALTHY if failed else 0


async def _send(options: Options, topology: "Topology") -> "list[Delivery]":
    from meshctl.contract.alerting import Alerting
    from meshctl.engine.abilities import providers
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.job import inspect_cluster

    (provider,) = providers(roles_of(topology), Alerting)
    async with inspect_cluster(options, topology, some=True) as cluster:
        return await provider.offers.test(cluster)
