"""Ask the running instances for the addresses that their configuration does not name, such as leases in the LAN."""

import asyncio
import time
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from functools import partial
from typing import Any
from urllib.parse import quote

from meshctl.agent.names import reported_addresses
from meshctl.condition.gather import Examination
from meshctl.condition.hosts import with_deadline
from meshctl.contract.activity import Instance
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError
from meshctl.roles.incus.activity import valid_addresses
from meshctl.services import incus as incusapi

FIRST_PAUSE, LONGEST_PAUSE = 50, 900
"""The seconds until an instance is asked again. The pause doubles while the instance reports no address."""
MOST_QUESTIONS = 20
"""The number of instances that are asked at once, because Incus also measures the disks for each answer."""


@dataclass(frozen=True, slots=True)
class _Answer:
    addresses: tuple[str, ...]
    at: float
    pause: float


class AddressCache:
    """The addresses that the running instances have last reported."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._answers: dict[Instance, _Answer] = {}

    async def add_to(self, found: Examination, cluster: Cluster, seconds: float) -> Examination:
        """Return the examination with the addresses, after asking the instances that are due for at most `seconds`."""
        instances = [fact for fact in found.activity if isinstance(fact, Instance)]
        unnamed = [one for one in instances if one.state == "running" and one.macs and not one.addresses]
        self._answers = {one: self._answers[one] for one in unnamed if one in self._answers}
        due = [one for one in unnamed if one.host in cluster.hosts and self._is_due(one)]
        hurried, slots = with_deadline(cluster, found.unreachable, seconds), asyncio.Semaphore(MOST_QUESTIONS)
        await asyncio.gather(*(self._ask(one, hurried, slots) for one in due))
        return self.add_known_to(found)

    def add_known_to(self, found: Examination) -> Examination:
        """Return the examination with the addresses that are already known."""
        activity = (
            replace(fact, addresses=self._answers[fact].addresses)
            if isinstance(fact, Instance) and fact in self._answers
            else fact
            for fact in found.activity
        )
        return replace(found, activity=tuple(activity))

    def _is_due(self, instance: Instance) -> bool:
        last = self._answers.get(instance)
        return last is None or self._clock() - last.at >= last.pause

    async def _ask(self, instance: Instance, cluster: Cluster, slots: asyncio.Semaphore) -> None:
        """Record an instance's answer. A failed query counts as no address, and the checks report its cause."""
        path = f"/1.0/instances/{quote(instance.name)}/state?project={quote(instance.project)}"
        async with slots:
            asking = incusapi.read(cluster.hosts[instance.host], path, partial(_addresses, instance.macs))
            answer = await answer_or_error(asking)
        addresses, last = () if isinstance(answer, HostError) else answer, self._answers.get(instance)
        pause = 2 * last.pause if last and not last.addresses else FIRST_PAUSE
        self._answers[instance] = _Answer(
            addresses, self._clock(), LONGEST_PAUSE if addresses else min(pause, LONGEST_PAUSE)
        )


def _addresses(macs: Collection[str], state: Any) -> tuple[str, ...]:
    return valid_addresses(reported_addresses(state, macs))
