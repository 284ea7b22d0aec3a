"""Watch the routes to the other hosts. While all routes exist, no daemon is asked."""

import json
import logging
from collections.abc import Sequence

from meshctl.agent.system import System

from . import lease_fallback, marking, monitor
from .beacons import Beacons
from .outage import Outage
from .peer import Peer

EVERY = 0.2
STABLE = 120
"""The seconds for which a flapping host's routes must not change before it lets its OSDs come up."""
FROZEN = 2
"""The seconds between two checks after which the host may have been frozen, which counts as a change."""

_log = logging.getLogger(__name__)


class RouteWatch:
    """The outages that one host sees. A peer that never had a route is not lost, because it may still be booting."""

    def __init__(self, system: System, name: str, address: str, delay: float, peers: Sequence[Peer]) -> None:
        self._system, self._name, self._address, self._delay, self._peers = system, name, address, delay, peers
        self.beacons = Beacons(system, name, peers)
        self._outages: dict[str, Outage] = {}
        self._before: set[str] = set()
        self._checked = self._changed = system.monotonic()
        self._unsettled = True

    def routed(self) -> set[str]:
        """Return the peers to which FRR has a route. Only FRR's routes have the loopback address as their source."""
        return {peer.name for peer in self._peers if self._system.source_for(peer.address) == self._address}

    def _exchange_beacons(self) -> None:
        """Send and receive the beacons. All hosts give up a host together, so one neighbour speaks for all."""
        self.beacons.send(closed={name for name, outage in self._outages.items() if outage.disconnected})
        self.beacons.receive()
        if self.beacons.was_given_up():
            for peer in self._peers:
                peer.disconnect_incus(self._system)

    def check(self) -> None:
        """Look at the routes once, and advance each outage. Raises OSError if a step fails."""
        self._exchange_beacons()
        now, routed = self._system.monotonic(), self.routed()
        self.beacons.forget_unheard(routed)
        if routed != self._before or now - self._checked > self._system.stretched(FROZEN):
            self._changed, self._unsettled = now, True
        for peer in (one for one in self._peers if one.name in self._before - routed):
            self._outages[peer.name] = Outage(self._system, self._name, peer, self._delay, self)
        self._before, self._checked = routed, now
        for name in routed & self._outages.keys():
            self._outages.pop(name).withdraw()
        for outage in self._outages.values():
            outage.advance()
        if routed and self._unsettled and now - self._changed > STABLE:
            if marking.release(self._system, self._name):
                _log.warning("this host's routes are stable, so its OSDs may come up")
            marking.delete_leftover_votes(self._system, routed, self._name)
            monitor.drop_ignored_requests(self._system, self._name)
            self._unsettled = False


def main(system: System, settings_file: str) -> None:
    """Run until the service is stopped. An error is logged when it differs from the previous one."""
    settings = json.loads(system.path(settings_file).read_text())
    peers = [
        Peer(one["name"], one["address"], tuple(one["links"]), one["incus_port"], one.get("lan_address", ""))
        for one in settings["peers"]
    ]
    watch, last = RouteWatch(system, settings["name"], settings["address"], settings["delay"], peers), ""
    lease_fallback.start(system, settings["name"])
    while True:
        try:
            watch.check()
        except OSError as error:
            if str(error) != last:
                _log.warning("%s", last := str(error))
        system.sleep(system.polling_interval(EVERY))
