"""Migrate, stop or start several instances at a time by running `meshctl/agent/mover.py` on their hosts."""

import asyncio
import json
from collections.abc import Sequence
from dataclasses import dataclass

from meshctl.agent.instances import moving, stop_order
from meshctl.agent.instances.inventory import Instance
from meshctl.agent.mover import OUTCOMES, PROVE_MAPPING, Outcome
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Action
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.services.systemd import agent
from meshctl.services.together import together
from meshctl.topology import Node

from . import service
from .planning import Decision

AT_ONCE = {Action.LIVE: 1, Action.COPY: 2, Action.RESTART: 6, Action.MOVE: 6, Action.STOP: 32}
"""The maximum number of instances that are handled concurrently, for each action.

The limits for disk copies and live migrations are low, because these transfers share the bandwidth of the cables. In
the test lab, two concurrent live migrations were no faster than two consecutive migrations.
"""

LONGEST = 7 * 86400.0
"""The number of seconds that meshctl waits for `mover.py` on a host. That program has its own, shorter timeouts."""

_UNIT = "meshctl-move-"
_ACTIVE = f"/run/systemd/units/invocation:{_UNIT}"
_OUTCOME = f'[ -L "{_ACTIVE}$1.service" ] && exit 3; cat "{OUTCOMES}/$1"'
_STILL_ACTIVE = 3
_UNDER_WAY = ("find", "/run/systemd/units", "-name", f"invocation:{_UNIT}*", "-printf", r"%f\n")


async def wait_for_earlier_runs(cluster: Cluster) -> None:
    """Wait for any instance migration, start or stop that an interrupted meshctl run left running on the hosts."""

    async def wait(_node: Node, host: Host) -> None:
        async def active() -> str:
            return " ".join((await host.query(_UNDER_WAY)).stdout.split()).replace("invocation:", "")

        await host.until("the instance moves of an earlier run to finish", active, timeout=LONGEST)

    await cluster.each(wait)


@dataclass
class Movers:
    """A helper that migrates, stops and starts instances by running `mover.py` on their hosts."""

    cluster: Cluster
    installed: bool = False

    async def install(self) -> None:
        """Install or update the migration programs on every host, in case an older meshctl created the cluster."""
        if not self.installed:
            await self.cluster.each(lambda _node, host: host.put(agent.files()))
            await self.cluster.each(lambda node, host: service.install(self.cluster.topology, node, host))
        self.installed = True

    async def carry_out(self, decisions: Sequence[Decision]) -> dict[int, str]:
        """Migrate or stop the instances, and return the error messages keyed by instance ID.

        Live migrations run first and one at a time, which keeps the guest's pause short. In addition, cancelling a live
        migration restarts Incus, which would interrupt any other migration that ran at the same time.
        """
        errors: dict[int, str] = {}
        slots = {action: asyncio.Semaphore(number) for action, number in AT_ONCE.items()}

        async def carry_out_move(decision: Decision) -> None:
            move = decision.move
            verb = {Action.LIVE: "live", Action.STOP: "stop"}.get(move.action, "restart")
            async with slots[move.action]:
                reason = f"{move.instance} {move.what}"
                if error := await self._handle(move.host, decision.instance, reason, verb, *move.target.split()):
                    errors[decision.instance.id] = error

        if decisions:
            await self.install()
        for live in (True, False):
            await together(*(carry_out_move(each) for each in decisions if (each.move.action is Action.LIVE) is live))
        return errors

    async def start(self, instances: Sequence[Instance]) -> None:
        """Start each project's instances by descending `boot.autostart.priority`, and report each failure as a note."""
        slots = asyncio.Semaphore(AT_ONCE[Action.RESTART])

        async def start_instance(instance: Instance) -> None:
            async with slots:
                error = await self._handle(instance.member, instance, f"start {instance} again", "start")
            if error:
                remedy = f"Fix the cause, then run `{instance.command('start')}`"
                self.cluster.note(f"{instance} does not start on {instance.member}: {error}. {remedy}")

        async def start_project(project: str) -> None:
            own = [each for each in instances if each.project == project]
            for priority in sorted({each.number("boot.autostart.priority") for each in own}, reverse=True):
                await together(
                    *(start_instance(each) for each in own if each.number("boot.autostart.priority") == priority)
                )

        if instances:
            await self.install()
        await together(*map(start_project, dict.fromkeys(each.project for each in instances)))

    async def shut_down(self, instances: Sequence[Instance]) -> None:
        """Stop instances in reverse boot order.

        If an instance does not stop, raise HostError and leave the later instances of its sequence running.
        """

        async def stop_instance(instance: Instance, slots: asyncio.Semaphore) -> None:
            async with slots:
                error = await self._handle(instance.member, instance, f"shut down {instance}", "shut-down")
            if error:
                advice = f"Run `{instance.command('stop', '--force')}`, then run the same meshctl command again."
                raise HostError(instance.member, f"{instance} does not stop: {error}", advice=advice)

        async def stop_sequence(batches: Sequence[Sequence[Instance]]) -> None:
            slots = asyncio.Semaphore(AT_ONCE[Action.STOP])
            for batch in batches:
                await together(*(stop_instance(each, slots) for each in batch))

        await self.install()
        await together(*map(stop_sequence, stop_order.sequences(instances)))

    async def prove_mapping(self, host: Host) -> None:
        """Raise HostError unless the host can map a Ceph RBD image."""
        await self.install()
        outcome = await self._run(
            host, "check that the host can map RBD images before it runs instances", PROVE_MAPPING, 0
        )
        if outcome.error:
            advice = "Run the same command again after rebooting the host. The instances keep running on their hosts."
            raise HostError(host.name, outcome.error, advice=advice)

    async def _handle(self, member: str, instance: Instance, reason: str, verb: str, *target: str) -> str:
        outcome = await self._run(self.cluster.hosts[member], reason, verb, instance.id, *target)
        if outcome.state_error:
            self.cluster.note(f"{instance} was shut down, because its state could not be saved: {outcome.state_error}")
        if outcome.killed:
            self.cluster.note(_killed_note(instance))
        return outcome.error

    async def _run(self, host: Host, reason: str, verb: str, number: int, *target: str) -> Outcome:
        program = agent.command(self.cluster.topology, "move", verb, number, *target)
        await host.run(["systemd-run", "--quiet", "--collect", f"--unit={_UNIT}{number}", *program], reason=reason)
        argv, outcomes = ["sh", "-c", _OUTCOME, "sh", str(number)], []

        async def active() -> str:
            result = await host.query(argv, ok=(0, 1, _STILL_ACTIVE))
            if result.status == _STILL_ACTIVE:
                return "the operation is still running"
            crashed = Outcome(
                f"the operation exited without a result; see `journalctl -u {_UNIT}{number}` on {host.name}"
            )
            outcomes.append(parse_output(host.name, argv, outcome, result.stdout) if result.ok else crashed)
            return ""

        await host.until(f"the operation ({reason})", active, timeout=LONGEST, every=0.1)
        return outcomes[0]


@parser
def outcome(output: str) -> Outcome:
    """Parse the JSON result file that `mover.py` writes after it has migrated, stopped or started an instance."""
    data = json.loads(output)
    return Outcome(str(data["error"]), bool(data["killed"]), str(data.get("state_error", "")))


def _killed_note(instance: Instance) -> str:
    """Return the note about an instance that did not shut down in time, with the way to give it longer."""
    seconds = moving.shutdown_seconds(instance)
    longer = instance.command("config set", f"boot.host_shutdown_timeout={max(600, 2 * seconds)}")
    note = f"{instance} did not shut down within {seconds} s and was killed. To increase the timeout, run `{longer}`"
    if instance.restricted:
        allowance = "virtual-machines.lowlevel" if instance.is_vm else "containers.lowlevel"
        note += f". Incus accepts that key only if the project allows `{allowance}`, which lets the tenant become root"
    return note
