"""The probe that asks whether the router answers on this host's uplink, and compares that with the other hosts."""

import json
import math
from collections.abc import Mapping
from ipaddress import ip_interface
from typing import Any

from meshctl.agent.system import System

from . import neighbours, record
from .peers import Peers
from .record import Fault, Reading

SILENT, ROUTER_SILENT = "uplink-silent", "router-silent"
DOWN = frozenset({"down", "lowerlayerdown", "notpresent"})
"""The operational states of a NIC without a carrier."""
TOPIC = "router"
LEAD = 4
"""The number of answers that another host must get while this one gets none."""
ROUTER_OFF = 10
"""The seconds without an answer to any host after which the router counts as off."""
_WAIT = 0.5
_RARELY = 120
"""The seconds between two ARP probes for a router that shows no sign of life. They could disturb it while it boots."""


def has_carrier(system: System, nic: str) -> bool:
    """Return whether the NIC exists and has a link."""
    return (system.read(f"/sys/class/net/{nic}/operstate").strip() or "notpresent") not in DOWN


class UplinkProbe:
    """Each host counts the router's answers, and the hosts compare their counts, which needs no common clock."""

    def __init__(self, system: System, settings: Mapping[str, Any], peers: Peers) -> None:
        self._system, self._peers, self._nic, self._plug = system, peers, settings["nic"], settings["plug"]
        self._routers = [str(ip_interface(one).ip) for one in settings["routers"]]
        self._answers, self._mac = 0, ""
        self._counts: dict[str, int] = {}
        self._at_first_miss: dict[str, int] = {}
        self._heard, self._probed = system.monotonic(), -math.inf
        self._silent = record.reports(system, SILENT)

    def read(self) -> Reading:
        counts, now = self._peers.values(TOPIC), self._system.monotonic()
        if any(count > self._counts.get(name, count) for name, count in counts.items()):
            self._heard = now
        self._counts, is_off = counts, now - self._heard > self._system.stretched(ROUTER_OFF)
        if not has_carrier(self._system, self._plug):  # The gateway watch reports that.
            self._at_first_miss, self._heard = {}, now
            return Reading()
        if self._ask_router(is_off=is_off):
            self._answers, self._heard, self._at_first_miss, self._silent = self._answers + 1, now, {}, False
            self._peers.share(TOPIC, self._answers)
            return Reading()
        first = self._at_first_miss
        first |= {name: min(count, first.get(name, count)) for name, count in counts.items()}
        self._silent |= any(count - first[name] >= self._system.stretched(LEAD) for name, count in counts.items())
        return Reading(self._faults(is_off=is_off))

    def _ask_router(self, *, is_off: bool) -> bool:
        is_overdue = self._system.monotonic() - self._probed > _RARELY
        if probe := not is_off or is_overdue or self._router_has_booted():
            self._probed = self._system.monotonic()
        answers = neighbours.ask(self._system, self._nic, self._routers, _WAIT, to=self._mac, probe=probe)
        _, self._mac = next(answers, ("", ""))
        return bool(self._mac)

    def _router_has_booted(self) -> bool:
        """Return whether the router answers this host's own address. If it ignores the ping, it still answers ARP."""
        if self._system.reaches(self._routers[0]):
            return True
        entries = json.loads(self._system.run("ip", "-json", "-statistics", "neighbour", "show", self._routers[0]))
        return any("lladdr" in one and one["confirmed"] < ROUTER_OFF for one in entries)

    def _faults(self, *, is_off: bool) -> list[Fault]:
        router, faults = f"the router {self._routers[0]}", []
        if self._silent:
            evidence = f"{self._plug} has a carrier, but {router} has answered only on other hosts"
            faults.append(Fault(SILENT, self._plug, evidence))
        if is_off:
            faults.append(Fault(ROUTER_SILENT, self._routers[0], f"{router} does not answer"))
        return faults
