"""Move the instances that have lost their network on this host to a host that has it.

The host itself works, so it needs no fence, and its instances move as they do in maintenance.
"""

import logging
from collections.abc import Callable, Iterator
from dataclasses import replace

from meshctl.agent.instances import mobility, moving, permission, placement, processors, starts
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.mover import Mover
from meshctl.agent.observer.connections import cut_off_networks
from meshctl.agent.system import System

EVERY = 5
PATIENCE = 60
"""The seconds for which another host must have the network that this one lacks.

That outlasts spanning tree, and the half minute in which the other hosts publish that they have lost it too.
"""
RETRY = 600
"""The seconds after which a failed move is repeated. Each attempt restarts a container."""
STABLE = 120
"""The seconds for which all networks must work here before virtual machines migrate back."""

_log = logging.getLogger(__name__)


class CutOffInstances:
    """The instances of the member `name` that are cut off. `take_back` returns its virtual machines to it."""

    def __init__(self, system: System, name: str, take_back: Callable[[str], None]) -> None:
        self._system, self._name, self._take_back = system, name, take_back
        self._due: dict[int, float] = {}
        self._return_at: float | None = None
        self._has_moved = False

    def watch(self) -> None:
        """Run until the service is stopped. A move takes minutes, so this needs a thread of its own."""
        last_error = ""
        while True:
            try:
                self.check()
                last_error = ""
            except OSError as error:
                self._due.clear()
                if str(error) != last_error:
                    _log.warning("instances that are cut off cannot be moved: %s", last_error := str(error))
            self._system.sleep(EVERY)

    def check(self) -> None:
        """Move the instances that are due. Raises OSError if Incus does not answer."""
        if networks := cut_off_networks(self._system):
            self._return_at = None
            self._move_due(networks)
            return
        self._due.clear()
        if self._has_moved and not self._system.operated():
            self._take_back_when_stable()

    def _take_back_when_stable(self) -> None:
        now = self._system.monotonic()
        self._return_at = self._return_at or now + self._system.stretched(STABLE)
        if now >= self._return_at:
            self._take_back(self._name)
            self._has_moved = False

    def _move_due(self, networks: frozenset[str]) -> None:
        found, now = moving.read_inventory(self._system), self._system.monotonic()
        own = [one for one in found.on(self._name) if found.uses_network(one, networks) and is_movable(one, found)]
        waiting = [one for one in own if self._hosts_for(one, found)]
        self._due = {one.id: self._due.get(one.id, now + self._system.stretched(PATIENCE)) for one in waiting}
        due = [one for one in waiting if now >= self._due[one.id] and self._may_move(one)]
        placed = list(self._placed(due, found))
        for one, error in starts.start_all(self._system, placed, lambda _system, one: self._move(one, found)):
            _log.warning("instance %s failed to move to %s: %s", one, one.member, moving.brief(str(error)))
            self._due[one.id] = self._system.monotonic() + self._system.stretched(RETRY)

    def _may_move(self, one: Instance) -> bool:
        return not self._system.operated() and permission.may_start(self._system, one)

    def _hosts_for(self, one: Instance, found: Inventory) -> list[str]:
        """Return the members on which an instance would have all its networks, best first."""
        able = (name for name in placement.candidates(one, found) if found.members[name].ready)
        return [name for name in able if not found.is_cut_off(one, name) and placement.fits(one, found, name)]

    def _placed(self, instances: list[Instance], found: Inventory) -> Iterator[Instance]:
        """Assign each instance to its best host in `found`, and yield those for which memory is left."""
        for one in placement.in_order(instances):
            if hosts := self._hosts_for(one, found):
                one.member = hosts[0]
                yield one

    def _move(self, placed: Instance, found: Inventory) -> None:
        one, target = replace(placed, member=self._name), placed.member
        _log.warning("instance %s is cut off from its network, and moves to %s", one, target)
        self._has_moved = True
        mover = Mover(self._system, one, guarded=True)
        if mobility.restarts_because(one, found) or processors.migration_obstacle(one, found, target):
            mover.restart(target)
        else:
            mover.live(target)
        _log.warning("instance %s has its network again on %s", one, target)


def is_movable(one: Instance, found: Inventory) -> bool:
    """Return whether an instance runs, and can leave its host without a copy of its disks."""
    return one.running and mobility.is_on_ceph(one, found) and not (one.backup or mobility.bound_because(one, found))
