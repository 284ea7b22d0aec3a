"""Read what this host's Open vSwitch knows about the other hosts, the uplink and the guests."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from meshctl.agent.observer.networks import elements, tables
from meshctl.agent.observer.questions import greet_ovs_daemon
from meshctl.agent.observer.uplink import has_carrier
from meshctl.agent.system import ANSWER, System

LIST = (
    *("ovs-vsctl", "--format=json", "--columns=name,ports", "list", "Bridge", "--"),
    *("--columns=_uuid,name", "list", "Port", "--"),
    *("--columns=name,options,bfd_status,external_ids", "list", "Interface"),
)
LOST = 2
"""The seconds for which BFD must report a tunnel as down. The tunnels of a booting host do not come up together."""

_UPLINK_BRIDGE = re.compile(r"incusovn\d+")
"""The name of a bridge that Incus creates for an uplink. It has the uplink's NIC, or a veth pair to a Linux bridge."""


@dataclass(frozen=True)
class View:
    """The state of the local switch."""

    lost: frozenset[str] = frozenset()
    """The tunnel addresses of the hosts that do not answer."""
    devices: Mapping[str, str] = field(default_factory=dict)
    """The network device of each guest's logical port on this host."""
    disconnected: bool = False
    """Whether a bridge for an uplink leads nowhere. After a boot, its veth pair is missing until Incus creates it."""
    alone: bool = False
    """Whether no tunnel works. Such a host may still reach the databases, but must not undo the others' work."""


class Switch:
    """The local Open vSwitch."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._down_since: dict[str, float] = {}

    def read(self) -> View:
        """Return the present state. Raises OSError if Open vSwitch does not answer."""
        bridges, ports, interfaces = tables(self._system.run(*LIST, seconds=ANSWER))
        tunnels, devices, port_names = {}, {}, {uuid: name for (_, uuid), name in ports}
        for name, *columns in interfaces:
            options, bfd, ids = (dict(column[1]) for column in columns)
            if bfd and "remote_ip" in options:
                tunnels[options["remote_ip"]] = bfd.get("forwarding") == "true"
            elif "iface-id" in ids:
                devices[ids["iface-id"]] = name
        disconnected = any(
            not self._is_connected(name, {port_names[uuid] for _, uuid in elements(members)})
            for name, members in bridges
            if _UPLINK_BRIDGE.fullmatch(name)
        )
        alone = bool(tunnels) and not (any(tunnels.values()) and self._daemon_answers())
        return View(self._lost({} if alone else tunnels), devices, disconnected, alone)

    def _daemon_answers(self) -> bool:
        """Return whether ovs-vswitchd works. Without it, the database keeps the last state of the tunnels."""
        try:
            greet_ovs_daemon(self._system, "ovs-vswitchd")
        except OSError:
            return False
        return True

    def _is_connected(self, bridge: str, ports: Collection[str]) -> bool:
        """Return whether an uplink's bridge has a way out. The end "a" of its veth pair belongs in a Linux bridge."""
        if f"{bridge}b" not in ports:
            return any(port != bridge and not port.startswith("patch-") for port in ports)
        end = f"{bridge}a"
        return has_carrier(self._system, end) and self._system.path(f"/sys/class/net/{end}/master").exists()

    def _lost(self, tunnels: Mapping[str, bool]) -> frozenset[str]:
        """Return the hosts whose tunnels have been down for `LOST` seconds."""
        now = self._system.monotonic()
        down = [address for address, works in tunnels.items() if not works]
        self._down_since = {address: self._down_since.get(address, now) for address in down}
        return frozenset(address for address, since in self._down_since.items() if now - since >= LOST)
