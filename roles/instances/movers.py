"""Run the mover (`guard/mover.py`) for instances, several at a time, and collect what happened to each."""

import asyncio
import json
from collections.abc import Sequence
from dataclasses import dataclass

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Action
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.instances import moving, stop_order
from meshctl.services.instances.inventory import Instance
from meshctl.services.parsing import parse_output, parser
from meshctl.services.together import together
from meshctl.topology import Node

from . import service
from .guard.mover import OUTCOMES, PROVE_MAPPING, Outcome
from .planning import Decision

AT_ONCE = {Action.LIVE: 1, Action.COPY: 2, Action.RESTART: 6, Action.MOVE: 6, Action.STOP: 32}
"""How many instances of each kind are handled at the same time.

Copies share the cables. In the lab, two live migrations at once are no faster than one after the other.
"""

LONGEST = 7 * 86400.0
"""Seconds that the controller waits for a mover. The deadlines that matter are those of the mover."""

_UNIT = "meshctl-move-"
_ACTIVE = f"/run/systemd/units/invocation:{_UNIT}"
_OUTCOME = f'[ -L "{_ACTIVE}$1.service" ] && exit 3; cat "{OUTCOMES}/$1"'
_STILL_ACTIVE = 3
_UNDER_WAY = ("find", "/run/systemd/units", "-name", f"invocation:{_UNIT}*", "-printf", r"%f\n")


async def wait_for_earlier_runs(cluster: Cluster) -> None:
    """Wait for the movers that an interrupted run has left. They end their work by themselves."""

    async def wait(_node: Node, host: Host) -> None:
        async def active() -> str:
            return " ".join((await host.query(_UNDER_WAY)).stdout.split()).replace("invocation:", "")

        await host.until("the moves of an earlier run", active, timeout=LONGEST)

    await cluster.each(wait)


@dataclass
class Movers:
    """The movers of one step."""

    cluster: Cluster
    installed: bool = False

    async def install(self) -> None:
        """Give every host the current guard and mover: the cluster may not have been bootstrapped with this version."""
        if not self.installed:
            await self.cluster.each(lambda node, host: service.install(self.cluster.topology, node, host))
        self.installed = True

    async def carry_out(self, decisions: Sequence[Decision]) -> dict[int, str]:
        """Move or stop the instances, and return the errors by id.

        Live migrations come first and alone: their pause is shortest then, and cancelling one restarts Incus.
        """
        errors: dict[int, str] = {}
        slots = {action: asyncio.Semaphore(number) for action, number in AT_ONCE.items()}

        async def one(decision: Decision) -> None:
            move = decision.move
            verb = {Action.LIVE: "live", Action.STOP: "stop"}.get(move.action, "restart")
            async with slots[move.action]:
                reason = f"{move.instance} {move.what}"
                if error := await self._handle(move.host, decision.instance, reason, verb, *move.target.split()):
                    errors[decision.instance.id] = error

        if decisions:
            await self.install()
        for live in (True, False):
            await together(*(one(each) for each in decisions if (each.move.action is Action.LIVE) is live))
        return errors

    async def start(self, instances: Sequence[Instance]) -> None:
        """Start instances, those with the highest `boot.autostart.priority` first, and name each that fails."""
        slots = asyncio.Semaphore(AT_ONCE[Action.RESTART])

        async def one(instance: Instance) -> None:
            async with slots:
                error = await self._handle(instance.member, instance, f"{instance} starts again", "start")
            if error:
                remedy = f"Fix that, then run `{instance.command('start')}`"
                self.cluster.note(f"{instance} does not start on {instance.member}: {error}. {remedy}")

        if instances:
            await self.install()
        for priority in sorted({each.number("boot.autostart.priority") for each in instances}, reverse=True):
            await together(*(one(each) for each in instances if each.number("boot.autostart.priority") == priority))

    async def shut_down(self, instances: Sequence[Instance]) -> None:
        """Stop instances in reverse boot order. Raises HostError for one that does not stop, and leaves later ones."""
        slots = asyncio.Semaphore(AT_ONCE[Action.STOP])

        async def one(instance: Instance) -> None:
            async with slots:
                error = await self._handle(instance.member, instance, f"{instance} shuts down", "shut-down")
            if error:
                advice = f"Run `{instance.command('stop', '--force')}`, then the same command again."
                raise HostError(instance.member, f"{instance} does not stop: {error}", advice=advice)

        await self.install()
        for batch in stop_order.batches(instances):
            await together(*map(one, batch))

    async def prove_mapping(self, host: Host) -> None:
        """Raise HostError unless the host can map an image of Ceph."""
        await self.install()
        outcome = await self._run(host, "it has to map an image before it gets instances", PROVE_MAPPING, 0)
        if outcome.error:
            advice = "Run the same command again after the reboot. The instances keep running where they are."
            raise HostError(host.name, outcome.error, advice=advice)

    async def _handle(self, member: str, one: Instance, reason: str, verb: str, *target: str) -> str:
        outcome = await self._run(self.cluster.hosts[member], reason, verb, one.id, *target)
        if outcome.killed:
            seconds = moving.shutdown_seconds(one)
            longer = one.command("config set", f"boot.host_shutdown_timeout={max(600, 2 * seconds)}")
            self.cluster.note(f"{one} did not shut down within {seconds} s and was killed; `{longer}` gives it longer")
        return outcome.error

    async def _run(self, host: Host, reason: str, verb: str, number: int, *target: str) -> Outcome:
        unit = [
            "systemd-run",
            "--quiet",
            "--collect",
            f"--unit={_UNIT}{number}",
            f"--working-directory={service.FOLDER}",
        ]
        program = ["/usr/bin/python3", "-BS", "-m", "meshctl.roles.instances.guard.mover"]
        await host.run(
            [*unit, *program, service.slowness(self.cluster.topology), verb, str(number), *target], reason=reason
        )
        argv, outcomes = ["sh", "-c", _OUTCOME, "sh", str(number)], []

        async def active() -> str:
            told = await host.query(argv, ok=(0, 1, _STILL_ACTIVE))
            if told.status == _STILL_ACTIVE:
                return "it is not finished"
            crashed = Outcome(f"the mover ended without a result; see `journalctl -u {_UNIT}{number}` on {host.name}")
            outcomes.append(parse_output(host.name, argv, outcome, told.stdout) if told.ok else crashed)
            return ""

        await host.until(reason, active, timeout=LONGEST, every=0.1)
        return outcomes[0]


@parser
def outcome(output: str) -> Outcome:
    """Parse the file that the mover writes."""
    told = json.loads(output)
    return Outcome(str(told["error"]), bool(told["killed"]))
