"""The steps that follow when this host loses its route to another host."""

import logging
from collections.abc import Collection
from concurrent.futures import Future
from typing import Protocol

from meshctl.agent import database, verdict
from meshctl.agent.system import System

from . import election, marking, monitor
from .beacons import Beacons
from .peer import Peer

PATIENCE = 30
"""The seconds for which a step is repeated. By then, Ceph and Incus have noticed the loss by themselves."""
_RETURN = 1
"""The seconds that the first beacon may need after an interruption has ended."""
_PINGS = 4
"""The seconds before the end of the delay at which the pings of `Peer.is_only_cut_off` begin. They take that long."""
_ALONE = 5
"""The seconds after which a host without any route assumes that the others have closed their connections to it."""

_log = logging.getLogger(__name__)


class Network(Protocol):
    """The current routes to the other hosts, and their beacons."""

    beacons: Beacons

    def routed(self) -> set[str]: ...


class Outage:
    """One absence of a peer, from the loss of its route until its return.

    After `delay` seconds of silence the peer is reported to Incus too, unless `delay` is 0.
    """

    def __init__(self, system: System, own_name: str, peer: Peer, delay: float, network: Network) -> None:
        self._system, self._own_name, self._peer, self._network = system, own_name, peer, network
        self._delay = system.stretched(delay)
        self._began = system.monotonic()
        self._began_at = system.date()
        self._voted = self._incus_disconnected = False
        self._pings: Future[None] | None = None
        self._is_only_cut_off = False
        self.disconnected = False
        """Whether this host has given up the peer, and closed all connections to it."""
        self._steps = [self._hurry_monitors, self._await_election, self._mark]
        if delay:
            self._steps.append(self._report_to_incus)

    def advance(self) -> None:
        """Take the steps that are due. A step returns whether it is complete, and is repeated if it raises OSError."""
        if not self._steps or self._system.monotonic() - self._began > self._delay + self._system.stretched(PATIENCE):
            return
        if not self._network.beacons.is_silent(self._peer):
            self.withdraw()
            return
        if not self._network.routed():
            self._disconnect_incus()
        while self._steps and self._others() and self._steps[0]():
            del self._steps[:1]

    def withdraw(self) -> None:
        """Take back this host's vote, because the peer can be reached."""
        if self._voted:
            self._voted = False
            marking.withdraw(self._system, self._peer.name, self._own_name)

    def _disconnect_incus(self) -> None:
        """Close Incus' connections to the peer once. The peer's Incus closes them even if nobody is marked."""
        if not self._incus_disconnected and self._system.monotonic() - self._began > self._system.stretched(_ALONE):
            self._peer.disconnect_incus(self._system)
            self._incus_disconnected = True

    def _others(self) -> Collection[str]:
        """Return the other hosts that must agree. There are none if the peer is back, or if this host is alone."""
        routed = self._network.routed()
        return routed if self._peer.name not in routed and self._network.beacons.is_silent(self._peer) else ()

    def _agreement(self) -> marking.Ballot | None:
        """Vote, and return the ballot if no host that this one reaches can reach the peer."""
        self._voted = True
        ballot = marking.vote(self._system, self._peer.name, self._own_name)
        others = self._others()
        return ballot if others and ballot.is_unanimous(self._system, [self._own_name, *others]) else None

    def _hurry_monitors(self) -> bool:
        election.call(self._system, self._own_name, self._peer.name, self._network.routed())
        self._peer.disconnect(self._system, monitor.PORT)
        return True

    def _await_election(self) -> bool:
        """Wait, because a client that is rejected during the election pauses for up to 1.6 s before it tries again."""
        return not election.is_pending(self._system, self._own_name, self._peer.name)

    def _mark(self) -> bool:
        if not (ballot := self._agreement()):
            return False
        osds, name = ", ".join(f"osd.{number}" for number in ballot.running_osds()), self._peer.name
        if osds and (obstacle := ballot.obstacle()):
            if not self.disconnected:
                _log.warning("%s is lost, but its OSDs are left to Ceph, because %s", name, obstacle)
                self._give_up()
            return False  # A bypassed or drained OSD may be about to return.
        if osds:
            voters = ", ".join(sorted([self._own_name, *self._others()]))
            record = marking.mark_down(self._system, ballot)
            _log.warning("marked %s of %s down: %s have no route to it, and hear no beacon", osds, name, voters)
            if record.held:
                _log.warning("%s is flapping, so its OSDs stay down until its routes are stable", name)
            marking.replace_metadata_server(self._system, name)
        self._give_up()
        return True

    def _give_up(self) -> None:
        self._peer.disconnect(self._system)
        self.disconnected = True

    def _ping_peer(self) -> None:
        self._is_only_cut_off = self._peer.is_only_cut_off(self._system)

    def _report_to_incus(self) -> bool:
        """Let the peer's heartbeat expire, so that healing begins.

        A host whose OSDs needed no marking has shut down in order, and gets the usual time to return. So does a host
        that still answers in the LAN.
        """
        silence = min(self._network.beacons.silence(self._peer), self._system.monotonic() - self._began + _RETURN)
        if not self._pings and silence >= self._delay - self._system.stretched(_PINGS):
            self._pings = self._system.spawn(self._ping_peer)  # The beacons must not wait for it.
        if silence < self._delay + _RETURN:
            return False
        if self._is_only_cut_off:
            _log.warning(
                "%s is cut off from the mesh, but answers in the LAN, and gets time to return", self._peer.name
            )
            return True
        if not (ballot := self._agreement()):
            return False
        marked = max(ballot.record.markings, default=0) >= self._began_at
        if marked and not ballot.running_osds() and not self._system.host_reserved(self._peer.name):
            self._system.sql(database.expire_heartbeat(self._peer.name, self._system.stretched(verdict.SILENCE)))
            verdict.publish(self._system, self._peer.name)
            _log.warning("%s has been silent for %g s, and counts as offline in Incus", self._peer.name, self._delay)
        return True
