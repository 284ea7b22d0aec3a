"""Evacuate a host by moving every instance that can be moved and then stopping the rest."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from meshctl.agent.instances import marks, mobility, stop_order
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.mover import CRASHED
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Action, Move, any_other_host, refuse_what_does_not_fit
from meshctl.errors import HostError, MeshctlError
from meshctl.host.base import Host
from meshctl.host.wait import listed
from meshctl.services.incus.database import read_inventory
from meshctl.services.incus.member_operations import wait_until_ended
from meshctl.services.together import together
from meshctl.topology import Node

from . import dead_daemon, survey
from .movers import Movers, wait_for_earlier_runs
from .planning import Decision

_OVER_QUOTA = "Reached maximum aggregate value"
"""The error with which Incus 7.0.2 refuses to move any instance of a project that exceeds one of its limits."""


@dataclass
class Evacuation:
    """One attempt to move all instances off a host.

    Instances that cannot move are normally stopped until the host returns. If `permanent` is set, the host is leaving
    the cluster and will not return, so these instances are left running.
    """

    node: Node
    cluster: Cluster
    permanent: bool = False
    _failures: dict[tuple[int, str], str] = field(default_factory=dict)
    """The error message of each failed migration, keyed by instance ID and target host."""

    @property
    def _other_host(self) -> Host:
        return any_other_host(self.node, self.cluster)

    async def run(self) -> None:
        """Move or stop all instances of the host.

        Raise RefusedError before the first move if an instance would not start again or the host's Incus does not
        answer. Raise HostError if a planned live migration or a stop fails; the host then stays in service.
        """
        await self._require_incus()
        await together(wait_for_earlier_runs(self.cluster), wait_until_ended(self.node, self._other_host))
        inventory, movers = await survey.current_inventory(self._other_host), Movers(self.cluster)
        arrived = [one for one in inventory.instances if _awaits_start_elsewhere(one, inventory, self.node.name)]
        plan = await self._plan(inventory)
        refuse_what_does_not_fit([one.move for one in plan], self.cluster.topology)
        await movers.start(arrived)
        try:
            stuck = await self._move_all(plan, movers)
            if stuck:
                await self._require_incus()
            self._abort_if_stuck([one for one in stuck if self._must_keep_running(one)])
            if not self.permanent:
                await self._stop_the_rest(plan, movers)
        except MeshctlError:
            await self._start_again(movers)
            raise
        if self.permanent:
            await self._start_again(movers)

    async def _require_incus(self) -> None:
        inventory = await read_inventory(self._other_host)
        await dead_daemon.refuse_evacuation(self.cluster, self.cluster.host(self.node), inventory)

    async def _plan(self, inventory: Inventory) -> list[Decision]:
        if not inventory.on(self.node.name):
            return []
        planner = await survey.planner(self.cluster, [self.node.name], inventory)
        planner.failed = set(self._failures)
        return planner.plan_evacuation(self.node.name, permanent=self.permanent)

    async def _move_all(self, plan: Sequence[Decision], movers: Movers) -> list[Decision]:
        """Run the planned migrations, retry each failure once with a different target, and return those that failed.

        An attempt during which Incus has crashed does not count. A live migration that has crashed its guest is not
        retried, because the next one would probably do the same.
        """
        failed = await self._attempt([decision for decision in plan if decision.move.target], movers)
        if failed and await dead_daemon.has_returned(self.cluster.host(self.node)):
            failed = await self._repeat(failed, movers)
        if not failed:
            return []
        live = {
            decision.instance.id: decision.move.action is Action.LIVE
            for decision in failed
            if not self._crashed(decision.instance)
        }
        replanned = await self._plan(await survey.current_inventory(self._other_host))
        retries = [decision for decision in replanned if decision.instance.id in live and decision.move.target]
        retries = [
            decision for decision in retries if decision.move.action is Action.LIVE or not live[decision.instance.id]
        ]
        moved = {decision.instance.id for decision in retries} - {
            decision.instance.id for decision in await self._attempt(retries, movers)
        }
        for decision in failed:
            if decision.instance.id in moved:
                self.cluster.note(f"{decision.instance} moved at the second attempt; {self._errors(decision.instance)}")
        return [decision for decision in failed if decision.instance.id not in moved]

    async def _repeat(self, failed: Sequence[Decision], movers: Movers) -> list[Decision]:
        """Repeat the moves that failed while the host's Incus was away, which says nothing about their targets."""
        self.cluster.note(f"Incus on {self.node.name} has restarted during the evacuation, so moves were repeated")
        again = {one.instance.id: one for one in failed if not self._crashed(one.instance)}
        self._failures = {key: error for key, error in self._failures.items() if key[0] not in again}
        inventory = await survey.current_inventory(self._other_host)
        await movers.start([one for one in inventory.instances if one.id in again and _is_stranded(one, self.node)])
        moves = [one for one in await self._plan(inventory) if one.instance.id in again and one.move.target]
        return [one for one in failed if one.instance.id not in again] + await self._attempt(moves, movers)

    async def _attempt(self, moves: Sequence[Decision], movers: Movers) -> list[Decision]:
        errors = await movers.carry_out(moves)
        for decision in moves:
            if decision.instance.id in errors:
                self._failures[decision.instance.id, decision.move.target] = errors[decision.instance.id]
            elif decision.move.neighbours:
                shared = f"{decision.instance} shares {decision.move.target} with {', '.join(decision.move.neighbours)}"
                self.cluster.note(f"{shared} for now, despite incus.keep_apart, because no other host can run it")
        return [decision for decision in moves if decision.instance.id in errors]

    def _errors(self, instance: Instance) -> str:
        failures = ((target, error) for (number, target), error in self._failures.items() if number == instance.id)
        return "; ".join(f"the migration to {target} failed: {error}" for target, error in failures)

    def _crashed(self, instance: Instance) -> bool:
        return CRASHED in self._errors(instance)

    def _must_keep_running(self, decision: Decision) -> bool:
        """Return whether a failed move ends the evacuation. A tenant who exceeds a quota cannot block it."""
        is_over_quota = decision.instance.restricted and _OVER_QUOTA in self._errors(decision.instance)
        return decision.move.action is Action.LIVE and not is_over_quota

    def _abort_if_stuck(self, stuck: Sequence[Decision]) -> None:
        if stuck:
            restart = "; ".join(one.instance.command("config set", "cluster.evacuate=migrate") for one in stuck)
            raise HostError(
                self.node.name,
                "; ".join(
                    f"the live migration of {one.instance} failed, so it "
                    f"{'has restarted' if self._crashed(one.instance) else 'still runs'} on this host "
                    f"({self._errors(one.instance)})"
                    for one in stuck
                ),
                advice="Fix the cause and run the same command again, or allow a restart on another host: "
                f"`{restart}`. To move the other instances back, run "
                f"`meshctl restore {self.cluster.topology.source} {self.node.name}`.",
            )

    async def _stop_the_rest(self, plan: Sequence[Decision], movers: Movers) -> None:
        """Stop the remaining instances in the order of a shutdown. Raise HostError if one keeps running."""
        left = [one for one in await self._remaining_instances() if one.should_run and not one.runs_an_osd]
        if left:
            await movers.install()
        await together(*(self._stop_sequence(batches, movers) for batches in stop_order.sequences(left)))
        reasons = {one.instance.id: one.move.reason for one in plan if one.move.action is Action.STOP}
        for one in (one for one in left if mobility.mode(one) not in mobility.STOP_MODES):
            why = self._errors(one) or reasons.get(one.id, "it was started during the evacuation")
            hint = (
                f". To skip this migration in future, run `{one.command('config set', 'cluster.evacuate=stop')}`"
                if self._errors(one)
                else ""
            )
            self.cluster.note(f"{one} is stopped until {self.node.name} is restored: {why}{hint}")

    async def _stop_sequence(self, batches: Sequence[Sequence[Instance]], movers: Movers) -> None:
        for batch in batches:
            errors = await movers.carry_out([Decision(one, Move(one.member, str(one), Action.STOP)) for one in batch])
            if errors:
                await self._abort_if_running(errors)

    async def _abort_if_running(self, errors: Mapping[int, str]) -> None:
        """Raise HostError if an instance whose stop has failed still runs. The next steps would take its network."""
        running = await dead_daemon.running_guests(self.cluster.host(self.node), await read_inventory(self._other_host))
        if failed := [one for one in running if one.id in errors]:
            await self._require_incus()
            force = "; ".join(one.command("stop", "--force") for one in failed)
            raise HostError(
                self.node.name,
                listed((f"{one} does not stop: {errors[one.id]}" for one in failed), "; "),
                advice=f"Run `{force}`, then run the same meshctl command again. To move the other instances back, "
                f"run `meshctl restore {self.cluster.topology.source} {self.node.name}`.",
            )

    async def _start_again(self, movers: Movers) -> None:
        """Start the instances that this run has stopped.

        An error is only reported as a note, so that it does not hide the error that aborted the evacuation.
        """
        try:
            await movers.start(
                [one for one in await self._remaining_instances() if one.config.get(marks.START) == marks.PENDING]
            )
        except MeshctlError as error:
            restore = f"meshctl restore {self.cluster.topology.source} {self.node.name}"
            self.cluster.note(f"instances on {self.node.name} may still be stopped ({error}); `{restore}` starts them")

    async def _remaining_instances(self) -> list[Instance]:
        return (await survey.current_inventory(self._other_host)).on(self.node.name)


def _is_stranded(instance: Instance, source: Node) -> bool:
    """Return whether a move has taken the instance off its host, but has not started it."""
    return instance.member != source.name and instance.resumes and not instance.running


def _awaits_start_elsewhere(instance: Instance, inventory: Inventory, origin: str) -> bool:
    """Return whether an interrupted Incus evacuation moved the instance off `origin` without starting it."""
    moved = instance.origin == origin != instance.member and inventory.members[instance.member].serves
    return moved and instance.resumes and not instance.running
