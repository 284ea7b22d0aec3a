"""Wait for hosts that are recovering from a failure before meshctl takes the cluster lock.

A host whose instances were taken over returns to service automatically, but not while a run changes hosts.
"""

import json

from meshctl.agent import fencing
from meshctl.agent.healing.states import LOCKED, HealingState
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import ask
from meshctl.services.parsing import parser
from meshctl.services.systemd.healer import UNIT
from meshctl.services.systemd.units import units

from .service import state

SECONDS = 150
"""The timeout for a returning host to start its daemons, stay healthy for 30 s and get its instances back."""


async def wait_for_returning_hosts(cluster: Cluster) -> None:
    """Wait for the hosts that are returning to service after a failure.

    If a host does not return in time, meshctl continues anyway. The current run may repair the host, and the health
    checks report any remaining problem.
    """
    states = await cluster.each(lambda _node, host: state(host))
    healthy = [cluster.hosts[name] for name, (word, _) in states.items() if word is HealingState.WATCHING]
    for name, status in states.items():
        if healthy and _return_progress(*status):
            try:
                await _wait(cluster, cluster.hosts[name], healthy[0])
            except (HostError, WaitError) as error:
                cluster.note(f"continuing although {name} has not returned to service: {error}")


async def _wait(cluster: Cluster, host: Host, other: Host) -> None:
    (record,) = await ask(other, fencing.record("get", host.name), ok=None)
    if record.status or not record.read(_taken_over) or not (await units(host, UNIT))[UNIT].enabled:
        return

    async def progress() -> str:
        return _return_progress(*await state(host))

    cluster.note(f"{host.name} was lost and is returning to service (waiting {host.patience(SECONDS)} s at most)")
    await host.until("the host to return to service", progress, timeout=SECONDS, every=0.5)


def _return_progress(word: HealingState, why: str) -> str:
    """Describe the progress of a returning host, or return "" if it is back or is waiting for an operator."""
    return "" if word in {HealingState.WATCHING, HealingState.FLAPPING} or why == LOCKED else f"{word} {why}"


@parser
def _taken_over(output: str) -> bool:
    return bool(json.loads(output)["out"])
