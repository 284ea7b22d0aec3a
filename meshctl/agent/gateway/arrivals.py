"""Tell the LAN's switches at once that the gateway of an OVN network has moved to this host.

ovn-controller announces the router's MAC address only a second after the move. Until then, the switches deliver its
packets to the previous gateway. A client repeats a lost SYN after one second, so it could lose both attempts.
"""

import logging
import re
from collections.abc import Sequence

from meshctl.agent.observer.networks import tables
from meshctl.agent.release import try_each
from meshctl.agent.system import ANSWER, System

from .databases import SBCTL

_LOCAL_SERVER = "unix:/run/ovn/ovnsb_db.sock"
_GATEWAY_PORT = re.compile(r"cr-(incus-net\d+)-lr-lrp-ext")
_RARP_REQUEST = "80350001080006040003"
"""The EtherType and the fixed fields of a reverse ARP request, which teaches the switches and needs no IP address."""
_SHORTEST_FRAME = 60
_RENEWAL = 600
"""The seconds after which the monitor starts anew, because it does not notice a server that has lost power."""

_log = logging.getLogger(__name__)


def announcement(mac: str) -> str:
    """Return a broadcast frame from this MAC address, in hexadecimal digits."""
    sender = mac.replace(":", "")
    without_address = f"{sender}00000000"
    return f"ffffffffffff{sender}{_RARP_REQUEST}{without_address}{without_address}".ljust(2 * _SHORTEST_FRAME, "0")


def monitor_command(options: Sequence[str]) -> list[str]:
    """Return the command that prints a line when a gateway moves. `options` are those of ovn-sbctl on this host."""
    servers = [option.removeprefix("--db=") for option in options if option.startswith("--db=")]
    keys = [option for option in options if not option.startswith("--db=")]
    client = ["ovsdb-client", "--no-leader-only", f"--timeout={_RENEWAL}", "--verbose=err", "--format=json", *keys]
    rows = ["OVN_Southbound", '[["type","==","chassisredirect"]]', "Port_Binding", "chassis"]
    return [*client, "monitor-cond", *(servers or [_LOCAL_SERVER]), *rows]


class Arrivals:
    """The gateways that arrive on the host `name`."""

    def __init__(self, system: System, name: str) -> None:
        self._system, self._name = system, name
        self._own_networks: set[str] | None = None

    def watch(self) -> None:
        """Announce each gateway that arrives, until the service is stopped."""
        command = monitor_command(self._system.variable("OVN_SBCTL_OPTIONS").split())
        while True:
            for _ in self._system.follow(*command):
                try:
                    self.announce_new()
                except OSError as error:
                    _log.warning("a gateway could not be announced: %s", error)
            self._system.sleep(ANSWER)

    def announce_new(self) -> None:
        """Send a frame for each network whose gateway has arrived since the last call. Raises OSError.

        The first call sends none. A host that is cut off has an old database, and would draw away another's traffic.
        """
        routers = self._own_routers()
        before, self._own_networks = self._own_networks, set(routers)
        if before is None:
            return
        try_each(lambda network: self._announce(network, routers[network]), routers.keys() - before)

    def _announce(self, network: str, mac: str) -> None:
        """Send the frame as if it came from the router. The port's name is too long for OpenFlow.

        On a host that has just been restored, ovn-controller creates the port only after it has claimed the gateway.
        """
        port = f"patch-{network}-ls-ext-lsp-provider-to-br-int"
        wait = ("wait-until", "Interface", port, "ofport>0")
        query = ("--", "port-to-br", port, "--", "get", "Interface", port, "ofport")
        bridge, number = self._system.run("ovs-vsctl", *wait, *query, seconds=ANSWER).split()
        frame = f"in_port={number} packet={announcement(mac)} actions=normal"
        self._system.run("ovs-ofctl", "packet-out", bridge, frame, seconds=ANSWER)

    def _own_routers(self) -> dict[str, str]:
        """Return the router's outside MAC address for each of Incus' networks whose gateway is this host."""
        listing = self._system.run(
            *(*SBCTL, "--format=json"),
            *("--", "--columns=_uuid", "find", "Chassis", f'name="{self._name}"'),
            *("--", "--columns=logical_port,chassis,mac", "find", "Port_Binding", "type=chassisredirect"),
            seconds=ANSWER,
        )
        own, gateways = tables(listing)
        routers = {}
        for port, chassis, addresses in gateways:
            if [chassis] in own and (network := _GATEWAY_PORT.fullmatch(port)):
                routers[network[1]] = addresses.split()[0]
        return routers
