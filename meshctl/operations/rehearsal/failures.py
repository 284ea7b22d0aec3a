"""Fail each host and each cable of the twin in turn, and compare the outcome with the prediction of `doctor`."""

import json
import time
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from meshctl.agent.instances.mobility import heals
from meshctl.errors import CommandError, CommandTimeout, WaitError
from meshctl.host.wait import until
from meshctl.lab import cables, running
from meshctl.services.incus.database import read_inventory
from meshctl.topology.cabling import Cable

from . import instances
from .result import Claim, Issue, Phase, local_overload
from .stage import Stage
from .twin import Hosts, Twin


@dataclass(frozen=True)
class Fault:
    """A failure that the lab can cause and repair."""

    subject: str
    prediction: Mapping[str, Any]
    """The entry for the host or cable in the JSON output of `doctor`."""
    cause: Callable[[], Awaitable[None]]
    repair: Callable[[], Awaitable[None]]
    host: str = ""
    seconds: float = 180
    """The time within which the remaining hosts must work again. Healing usually takes about one minute."""


async def try_failures(stage: Stage) -> None:
    """Try every fault. A wrong prediction fails the rehearsal, but the remaining faults are still tried."""
    with stage.phase("ask doctor", setup=True) as phase:
        margin = await _healthy_margin(stage.twin)
        phase.summary = f"hosts whose simultaneous loss the cluster survives: {margin['hosts']}"
    for fault in _faults(stage, margin):
        await try_fault(stage, fault)


async def try_fault(stage: Stage, fault: Fault) -> None:
    """Add a phase in which the fault is caused and repaired, and its prediction is checked."""
    async with stage.trial(f"fail {fault.subject}") as phase:
        outage, slow = await _cause_and_repair(stage, fault, phase)
    phase.problems += [replace(one, advice=slow) for one in wrong_prediction(fault.subject, fault.prediction, outage)]


def wrong_prediction(subject: str, prediction: Mapping[str, Any], outage: str) -> list[Issue]:
    """Return a problem if the outcome contradicts the prediction. `outage` is "" if the cluster survived."""
    if prediction["may_fail"] and outage:
        return [
            Issue(
                "", f"doctor claimed that the cluster survives the loss of {subject}, but it caused an outage", outage
            )
        ]
    if not prediction["may_fail"] and not outage:
        reasons = "; ".join(f"{one['about']}: {one['text']}" for one in prediction["reasons"])
        return [Issue("", f"doctor claimed that the cluster needs {subject}, but it survived the loss", reasons)]
    return []


def _faults(stage: Stage, margin: Mapping[str, Any]) -> list[Fault]:
    lab, faults, switched = stage.twin.name, [], []
    direct = [{one.a[:2], one.b[:2]} for one in running.existing_plan(lab).cables]
    for cable in stage.twin.topology.cables:
        if all({(a.node, a.nic), (b.node, b.nic)} in direct for a, b in cable.strands):
            cut, heal = (partial(_on_strands, action, lab, cable) for action in (cables.cut, cables.heal))
            faults.append(Fault(str(cable), margin["cables"][str(cable)], cut, heal))
        else:
            switched.append(str(cable))
    if switched:
        stage.result.left_out.append(f"connections through a shared switch are not cut: {', '.join(switched)}")
    for name, prediction in margin["nodes"].items():
        off, on = (partial(action, lab, name) for action in (running.power_off, running.power_on))
        faults.append(Fault(name, prediction, off, on, host=name))
    return faults


async def _on_strands(action: Callable[[str, str, str], Awaitable[object]], lab: str, cable: Cable) -> None:
    for a, b in cable.strands:
        await action(lab, str(a), str(b))


async def _cause_and_repair(stage: Stage, fault: Fault, phase: Phase) -> tuple[str, str]:
    """Cause and repair a fault. Describe the outage, if there was one, and an overload of this machine during it."""
    expected = await _surviving_instances(stage.twin, fault.host)
    await fault.cause()
    phase.finish_step("cut the power" if fault.host else "unplug the cable")
    outage = await _lasting_outage(stage, fault, expected)
    slow = outage and local_overload()
    phase.finish_step("wait for the cluster to work", ok=not outage)
    claim = Claim(fault.subject, fault.prediction["may_fail"], survived=not outage)
    stage.result.claims.append(claim)
    agreement = "as doctor claimed" if claim.may_fail == claim.survived else "contrary to doctor"
    phase.summary = f"{'outage' if outage else 'survived'}, {agreement}"
    phase.details += [outage] if outage else []
    await fault.repair()
    await _healthy_margin(stage.twin)
    phase.finish_step("repair, and wait for the recovery")
    return outage, slow


async def _surviving_instances(twin: Twin, failed: str) -> list[str]:
    """Return the instances that must run without the host: those on other hosts, and those that healing restarts."""
    async with twin.hosts() as hosts:
        found = await read_inventory(next(iter(hosts.values())))
    healing = twin.topology.heals and len(twin.topology.instance_hosts) > 1
    active = (one for one in found.instances if one.running)
    return [str(one) for one in active if one.member != failed or (healing and heals(one, found))]


async def _lasting_outage(stage: Stage, fault: Fault, expected: Collection[str]) -> str:
    since, seconds = time.time(), stage.twin.topology.timeouts.stretched(fault.seconds)
    async with stage.twin.hosts(without=[fault.host]) as hosts:
        if not hosts:
            return "no host is left"

        async def outage() -> str:
            stalled = await stage.load.stalled(hosts, since)
            return stalled or await instances.not_running(hosts, expected) or await _unavailable_data(hosts)

        try:
            await until("the cluster to work", outage, timeout=seconds, every=1)
        except WaitError as error:
            return f"after {seconds:g} s: {error.seen}"
    return ""


async def _unavailable_data(hosts: Hosts) -> str:
    """Describe the placement groups that serve no I/O. The test load writes to only one of the pools."""
    try:
        status = await next(iter(hosts.values())).query(["ceph", "status", "--format=json"])
    except (CommandError, CommandTimeout) as error:
        return f"Ceph does not answer: {error}"
    states = [one["state_name"] for one in json.loads(status.stdout)["pgmap"]["pgs_by_state"]]
    inactive = [state for state in states if "active" not in state.split("+") or "stale" in state]
    return f"some placement groups are {', '.join(inactive)}" if inactive else ""


async def _healthy_margin(twin: Twin) -> dict[str, Any]:
    """Wait until `doctor` finds the twin healthy, and return the failure margin that it reports."""
    margin: dict[str, Any] = {}

    async def complaints() -> str:
        output = await twin.output("doctor", "--timeout=60")
        if output.get("state") == "healthy":
            margin.update(output["margin"])
            return ""
        found = (one for key in ("errors", "unreachable", "issues", "problems") for one in output.get(key, ()))
        return "; ".join(one.get("what") or one["evidence"] for one in found) or f"the twin is {output['state']}"

    await until("the twin to be healthy", complaints, timeout=2 * twin.topology.timeouts.of_gate(), every=2)
    return margin
