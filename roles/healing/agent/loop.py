"""One look after the other. While all members serve, a look is one question to Incus."""

import logging
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from meshctl.services.onhost import HEALING, Daemons, operated

from . import facts
from .comeback import Comeback
from .facts import KEYS, LOCKED, Member, Storage
from .failover import Failover
from .takeover import Takeover
from .watch import Watch

EVERY = 3
ALONE = 20
"""Seconds without any other host, beside those of the questions that time out, until this one ends its instances."""
STALE = 20
"""Seconds after which a look is too old to act on: this host itself may have hung meanwhile."""

_log = logging.getLogger(__name__)


class Agent:
    """Of the member `name`, whose loopback is `address`. `ovn`: the ports of its databases."""

    def __init__(
        self, name: str, address: str, daemons: Daemons, watch: Watch, locked: Callable[[], bool], *, ovn: Sequence[str]
    ) -> None:
        self._name, self._address, self._daemons, self._watch, self._locked = name, address, daemons, watch, locked
        self._takeover, self._comeback = Takeover(daemons, watch), Comeback(daemons, watch, address, locked)
        self._failover = Failover(daemons, ovn)
        self._peers: list[str] = []
        self.state = ("starting", "")

    def look(self) -> bool:
        """Do what is due; whether more may be due at once. Raises OSError when a step fails."""
        self._watch.next_look()
        began, members = self._watch.running(), self._members()
        serving = [one.name for one in members.values() if one.serves]
        if self._locked() or (members and all(one.online for one in members.values())):
            self._avoid([])
        if self._name in serving and self.state[0] == "watching" and (len(serving) == len(members) or self._locked()):
            return False
        try:
            storage = facts.storage(self._daemons)
        except OSError:
            if not members:
                self._without_quorum()
            raise
        self._own(members.get(self._name), storage)
        if members and not self._locked():
            self._avoid([one.address for one in members.values() if self._down(one, storage)])
        stale = self._watch.running() - began > self._watch.stretched(STALE)
        if serving[:1] != [self._name] or self._locked() or stale:
            return False
        return any(self._takeover.step(one, storage) for one in members.values() if not one.serves)

    def _down(self, member: Member, storage: Storage) -> bool:
        """Known some seconds before it counts as lost."""
        signs = member.online or self._watch.date() - storage.sign(member.name) < member.threshold
        return not (signs or member.name == self._name or any(osd["up"] for osd in storage.osds(member.address)))

    def _avoid(self, addresses: Sequence[str]) -> None:
        """Instances may start without it."""
        try:
            self._failover.avoid(addresses)
        except OSError as error:
            _log.warning("Incus may wait for OVN on a host that is down: %s", error)

    def _members(self) -> Mapping[str, Member]:
        """None where Incus doesn't answer."""
        try:
            members = facts.members(self._daemons)
        except OSError as error:
            if self.state[0] == "starting":
                self.state = ("starting", str(error))
            return {}
        self._peers = [one.address.strip("[]") for one in members.values() if one.name != self._name]
        self._takeover.met |= {one.name for one in members.values() if one.online}
        return members

    def _without_quorum(self) -> None:
        """A single other host has no majority either, and takes nothing over."""
        if not self._peers[1:] or self._locked() or any(map(self._daemons.reaches, self._peers)):
            return
        if self._watch.lasted("alone", ALONE) and self.state[0] != "alone":
            self.state = ("alone", "it reaches no other host, and has stopped its instances on Ceph")
            self._comeback.release()

    def _own(self, member: Member | None, storage: Storage) -> None:
        out = storage.record(self._name).out
        if not (member and member.online):
            sign = {"prefix": "config-key set", "key": f"{KEYS}{self._name}/alive", "val": str(self._watch.date())}
            self._daemons.ceph(sign)
        if out and storage.fenced(self._address):
            self.state = ("fenced", "its instances were taken over")
            self._comeback.unfence(self._name)
            self.state = ("returning", "its Incus starts")
        elif self._comeback.releasing:
            if not self._locked():  # `recover` works on Incus
                self._comeback.release()
        elif member and not out:
            self.state = ("watching", "")
        elif member and self._locked():
            self.state = ("returning", LOCKED)
        elif member:
            self.state = self._comeback.restore(member, storage)


def main() -> None:
    """Arguments: the member's name, its loopback, `timeouts.slow`, and OVN's ports."""
    logging.basicConfig(format="%(message)s")
    name, address, slow, *ovn = sys.argv[1:]
    agent, last = Agent(name, address, Daemons(float(slow)), Watch(float(slow)), operated, ovn=ovn), ""
    while True:
        try:
            busy, failure = agent.look(), ""
        except OSError as error:
            busy, failure = False, str(error)
        said = f"{agent.state[0]} {failure or agent.state[1]}".strip()
        if said != last:
            _log.warning("%s", last := said)
            Path(f"{HEALING}.new").write_text(f"{said}\n")
            Path(f"{HEALING}.new").replace(HEALING)
        time.sleep(0 if busy else EVERY)  # a host that is lost sends no event


if __name__ == "__main__":
    main()
