"""Read the state of labs, hosts and cables from the kernel."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Literal

from meshctl.lab import plan
from meshctl.lab.hosts import machines
from meshctl.lab.names import LABS, NETNS, lab_namespace, paths
from meshctl.lab.network import mute, plugs, wiring
from meshctl.lab.plan import HostPlan, LabPlan

HostState = Literal["on", "off", "unsupervised"]


@dataclass(frozen=True, slots=True)
class HostStatus:
    """The state of one lab host.

    An "unsupervised" host is running without its supervisor process, so it would not start again after a reboot.
    `meshctl lab down` can still remove such a host.
    """

    name: str
    state: HostState
    management: str
    release: str
    leader: int | None
    kernel: bool = False


@dataclass(frozen=True, slots=True)
class CableStatus:
    """The state of one cable.

    The field `whole` is true if the cable is plugged in. The field `silent` lists the ends (`HOST:NIC`) whose packets
    are dropped.
    """

    name: str
    whole: bool
    silent: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class LabStatus:
    """The state of one lab. A "broken" lab has files but no namespace, for example after this machine rebooted."""

    name: str
    state: Literal["up", "partly up", "down", "broken"]
    image: str
    hosts: tuple[HostStatus, ...]
    cables: tuple[CableStatus, ...]


def names() -> list[str]:
    """Return the names of all labs that have files on this machine."""
    return sorted(p.parent.name for p in LABS.glob("*/lab.json"))


async def status(name: str) -> LabStatus | None:
    """Return the state of the named lab, or None if the lab does not exist."""
    lab = plan.load(paths(name).plan)
    return None if lab is None else await _lab_status(lab)


async def _lab_status(lab: LabPlan) -> LabStatus:
    hosts = tuple(_host_status(lab, host) for host in lab.hosts)
    has_namespace = (NETNS / lab_namespace(lab.name)).exists()
    present = await wiring.links(lab.name) if has_namespace else {}
    muted = await mute.muted(lab.name) if has_namespace else set()
    cables = tuple(_cable_statuses(lab, present, muted))
    on = sum(1 for h in hosts if h.state != "off")
    state: Literal["up", "partly up", "down", "broken"] = (
        "broken" if not present else "up" if on == len(hosts) else "partly up" if on else "down"
    )
    return LabStatus(lab.name, state, lab.image_name, hosts, cables)


def _cable_statuses(lab: LabPlan, present: dict[str, dict[str, Any]], muted: set[str]) -> Iterator[CableStatus]:
    """Yield the state of each cable, switch and unplugged NIC."""
    names = {host.nic(nic).panel: f"{host.name}:{nic}" for host in lab.hosts for nic in host.mesh}
    cabling = plugs.current_plugs(lab, present)
    cabling = {**cabling, **{end: (end,) for end in names if end not in plugs.bridge_of(cabling)}}
    for bridge, ends in cabling.items():
        whole = bridge in present and wiring.is_up(present[bridge])
        silent = tuple(names[end] for end in ends if end in muted)
        if plugs.is_switch(bridge):
            yield CableStatus(f"{', '.join(names[end] for end in ends)} on one switch", whole, silent)
        elif ends:
            plugs_in = [*(names[end] for end in ends), "nothing"]
            yield CableStatus(" <-> ".join(plugs_in[:2]), whole and len(ends) > 1, silent)


def _host_status(lab: LabPlan, host: HostPlan) -> HostStatus:
    leader = machines.leader(lab.name, host.name)
    supervised = machines.supervisor(lab.name, host.name) is not None
    state: HostState = "on" if supervised else "unsupervised" if leader else "off"
    return HostStatus(host.name, state, host.management, host.release, leader, host.kernel)
