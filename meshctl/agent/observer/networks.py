"""The probe that compares the routers and forwards in OVN with Incus, and looks for rivals for their addresses."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_interface
from typing import Any

from meshctl.agent import database
from meshctl.agent.system import ANSWER, System

from . import neighbours
from .record import Fault, Reading
from .uplink import has_carrier

INCOMPLETE, CONFLICT = "network-incomplete", "address-conflict"
LIST = (
    *("--columns=name,load_balancer,nat", "list", "Logical_Router", "--"),
    *("--columns=_uuid,name", "list", "Load_Balancer", "--"),
    *("--columns=_uuid,external_ip", "find", "NAT", "type=dnat", "--"),
    *("--columns=name,mac,networks", "list", "Logical_Router_Port"),
)


@dataclass(frozen=True)
class Missing:
    """An object that OVN lacks. `kind` is "router", or "forward" or "load-balancer" with an `address`."""

    project: str
    network: str
    kind: str
    address: str

    def __str__(self) -> str:
        network = f"{self.project}/{self.network}".removeprefix("default/")
        return f"the {f'{self.kind} {self.address}'.strip()} of the network {network}"


def tables(listing: str) -> list[list[Any]]:
    """Return the rows of each table that `ovn-nbctl --format=json` has printed."""
    return [json.loads(line)["data"] for line in listing.splitlines() if line.strip()]


def elements(value: Any) -> list[Any]:
    """Return the elements of an OVSDB set, which is written without the set if it has one."""
    return list(value[1]) if value[0] == "set" else [value]


def missing_objects(rows: Iterable[Sequence[Any]], listing: str) -> Iterator[Missing]:
    """Compare the rows of `database.OVN_OBJECTS` with the output of `LIST`. A forward works only on its router.

    Incus 7.0.2 implements a forward without ports as a NAT rule, and Incus 6.0.4 as a load balancer.
    """
    routers, balancers, rules, _ = tables(listing)
    names = {uuid: name for (_, uuid), name in (*balancers, *rules)}
    attached = {router: [names.get(uuid, "") for one in own for _, uuid in elements(one)] for router, *own in routers}
    for number, project, network, kind, has_ports, address in rows:
        own = attached.get(f"incus-net{number}-lr")
        balanced = any(name.startswith(f"incus-net{number}-lb-{address}-") for name in own or ())
        if own is None or (address and not balanced and (has_ports or address not in own)):
            yield Missing(project, network, kind, address)


def read(system: System, settings: Mapping[str, Any]) -> Reading:
    (rows,) = system.sql(database.OVN_OBJECTS)
    listing = system.run("ovn-nbctl", *settings["nbctl"], "--no-leader-only", "--format=json", *LIST, seconds=ANSWER)
    missing = list(missing_objects(rows, listing))
    unrouted = {(one.project, one.network) for one in missing if not one.address}
    causes = (one for one in missing if not one.address or (one.project, one.network) not in unrouted)
    faults = [Fault(INCOMPLETE, str(one), f"OVN lacks {one}") for one in causes]
    if (uplink := settings["uplink"]) and has_carrier(system, uplink["plug"]):
        faults += _conflicts(system, uplink, [row[-1] for row in rows if row[-1]], tables(listing)[-1])
    return Reading(faults)


def _conflicts(system: System, uplink: Mapping[str, Any], forwards: list[str], ports: list[Any]) -> Iterator[Fault]:
    outside = (one for name, _, addresses in ports if name.endswith("-lrp-ext") for one in elements(addresses))
    used = {ip_interface(one).ip for one in (*forwards, *outside)}
    local = [str(one) for one in used if any(one in ip_interface(router).network for router in uplink["routers"])]
    for address, mac in sorted(set(neighbours.ask(system, uplink["nic"], local, 0.5))):
        if mac not in {own for _, own, _ in ports}:
            yield Fault(CONFLICT, address, f"the device with the MAC address {mac} answers for {address}")
