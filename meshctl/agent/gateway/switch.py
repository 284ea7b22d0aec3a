"""Read what this host's Open vSwitch knows about the other hosts, the uplink and the guests."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from meshctl.agent.observer.uplink import has_carrier
from meshctl.agent.system import ANSWER, System

LIST = ("ovs-vsctl", "--format=json", "--columns=name,options,bfd_status,external_ids", "list", "Interface")
LOST = 2
"""The seconds for which BFD must report a tunnel as down. The tunnels of a booting host do not come up together."""

_UPLINK_PAIR = re.compile(r"(incusovn\d+)b")
"""Incus connects OVN to a Linux bridge with a veth pair. The end "b" is in Open vSwitch, and "a" is in the bridge."""


@dataclass(frozen=True)
class View:
    """The state of the local switch."""

    lost: frozenset[str] = frozenset()
    """The tunnel addresses of the hosts that do not answer."""
    devices: Mapping[str, str] = field(default_factory=dict)
    """The network device of each guest's logical port on this host."""
    disconnected: bool = False
    """Whether a veth pair to the uplink is missing. After a boot, it is missing until Incus starts its networks."""
    alone: bool = False
    """Whether all tunnels are down. Such a host may still reach the databases, but must not undo the others' work."""


class Switch:
    """The local Open vSwitch."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._down_since: dict[str, float] = {}

    def read(self) -> View:
        """Return the present state. Raises OSError if Open vSwitch does not answer."""
        tunnels, devices, disconnected = {}, {}, False
        for name, *columns in json.loads(self._system.run(*LIST, seconds=ANSWER))["data"]:
            options, bfd, ids = (dict(column[1]) for column in columns)
            if bfd and "remote_ip" in options:
                tunnels[options["remote_ip"]] = bfd.get("forwarding") == "true"
            elif "iface-id" in ids:
                devices[ids["iface-id"]] = name
            elif pair := _UPLINK_PAIR.fullmatch(name):
                disconnected |= not self._is_in_bridge(f"{pair[1]}a")
        alone = bool(tunnels) and not any(tunnels.values())
        return View(self._lost({} if alone else tunnels), devices, disconnected, alone)

    def _is_in_bridge(self, device: str) -> bool:
        return has_carrier(self._system, device) and self._system.path(f"/sys/class/net/{device}/master").exists()

    def _lost(self, tunnels: Mapping[str, bool]) -> frozenset[str]:
        """Return the hosts whose tunnels have been down for `LOST` seconds."""
        now = self._system.monotonic()
        down = [address for address, works in tunnels.items() if not works]
        self._down_since = {address: self._down_since.get(address, now) for address in down}
        return frozenset(address for address, since in self._down_since.items() if now - since >= LOST)
