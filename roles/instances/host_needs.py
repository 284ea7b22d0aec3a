"""Check that a host could start an instance and give it its disk."""

import asyncio

from meshctl.agent.instances import readiness
from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.topology import Node, Topology


def _advice(need: readiness.Need) -> str:
    return bootstrap_first(need.advice) if need.is_met_by_bootstrap else need.advice


async def unmet_needs(topology: Topology, node: Node, host: Host) -> list[Problem]:
    """Return a problem for each thing that a start needs and that the host lacks."""
    needs = readiness.needs(topology.ceph.pool, str(topology.source)) if node.runs_instances else ()
    answers = await asyncio.gather(*(host.query(["sh", "-c", need.command], ok=None) for need in needs))
    return [
        Problem(
            node.name, need.fault, need.expected, "; ".join(lines), need.shown, _advice(need), blocks_starts=True
        ).with_alert("host-not-ready", host=node.name, need=need.name)
        for need, answer in zip(needs, answers, strict=True)
        if (lines := answer.stdout.splitlines())
    ]
