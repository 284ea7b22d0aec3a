"""Generate a commented topology file from the hardware and cabling that were discovered on the hosts."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import yaml

from meshctl.services.disks import DiskFacts, fitness
from meshctl.services.network.segments import Segment
from meshctl.topology import End
from meshctl.topology.addresses import node_ids
from meshctl.topology.lint.addresses import is_kernel_name
from meshctl.topology.positions import YamlFault, compose, parse
from meshctl.topology.settings import Ssh

from . import lan
from .disks import SMALL
from .parse import FoundDisk, Nic
from .prefixes import free_links, free_loopbacks, networks
from .series import proposed_series
from .sheet import Entry, Sheet, lan_network, mesh, scalar, shared_lan, unknown_uplink, word
from .survey import Found, Survey

_JUMBO = 9000


@dataclass(frozen=True, slots=True)
class Frame:
    """The settings for a generated topology that cannot be discovered from the hosts."""

    cluster: str
    ssh: Ssh
    pin_macs: bool | None = False
    """Whether to bind NIC names to MAC addresses.

    If the value is None, names are bound unless the kernel assigned them in detection order (eth0, eth1 and so on).
    """
    today: str = ""
    sections: str = ""
    """The text of the sections that are copied from an existing topology, such as `mesh` and `uplink`."""
    nodes: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The node settings that are copied from an existing topology."""
    pool_disks: Mapping[str, Collection[str]] = field(default_factory=dict)
    """The disks of each host that an existing topology gives to storage pools of Incus."""


DISCOVERED = frozenset({"address", "management_nic", "macs"})
"""The keys of a node that discovery writes anew. All others are kept."""
_WRITTEN = frozenset({"cluster", "ssh", "nodes", "cables"})
_SECTION = re.compile(r"^([a-z_]+):", re.MULTILINE)


def preserved_sections(text: str) -> str:
    """Return the sections of a topology file that discovery does not regenerate, including their comments.

    If they use an anchor of a regenerated section, their aliases are written out, and their comments are lost.
    """
    starts = list(_SECTION.finditer(text))
    ends = [*(start.start() for start in starts), len(text)][1:]
    parts = [text[m.start() : end].strip() for m, end in zip(starts, ends, strict=True) if m[1] not in _WRITTEN]
    preserved = "\n\n".join(parts)
    try:
        compose(preserved)
    except YamlFault:
        sections = {key: value for key, value in parse(text).data.items() if key not in _WRITTEN}
        return yaml.safe_dump(sections, sort_keys=False, allow_unicode=True, width=120).strip()
    return preserved


def topology_text(survey: Survey, frame: Frame) -> str:
    """Return the text of the topology file. Host details in comments are sanitised, so they cannot inject YAML."""
    return Sheet(
        head=tuple(_head(survey, frame)),
        cluster=frame.cluster,
        ssh=frame.ssh,
        nodes=[_node(survey, host, frame) for host in survey.hosts],
        cables=[cable_text(cable) for cable in survey.cables()],
        sections=frame.sections or "\n".join(_mesh(survey)),
        incus_series="" if frame.sections else proposed_series([host.facts for host in survey.hosts]),
    ).text()


def _head(survey: Survey, frame: Frame) -> Iterator[str]:
    yield f"Found by `meshctl discover`{f' on {frame.today}' if frame.today else ''}. Review this file, then run:"
    yield "  meshctl validate, meshctl plan, meshctl bootstrap"
    for host in survey.hosts:
        facts = host.facts
        yield ""
        yield f"{host.name}: {facts.os}, Linux {facts.kernel}, {facts.architecture}, {_size(facts.memory)} memory,"
        yield f"  {facts.cpus} CPUs{f' ({facts.cpu})' if facts.cpu else ''}"
        for nic in facts.nics:
            yield f"  {nic.name:<15} {nic.mac}  {_nic(survey, host, nic)}"
        for disk in facts.disks:
            yield f"  {disk.facts.path:<15} {_disk(disk.facts)}; {host.why_not_proposed(disk) or 'empty'}"
    for oddity in survey.oddities():
        yield f"LOOK: {oddity}"


def _nic(survey: Survey, host: Found, nic: Nic) -> str:
    end = End(host.name, nic.name)
    link_probe = survey.probes.get(end)
    speed = f"{link_probe.speed} Mbit/s" if link_probe and link_probe.speed else ""
    hardware = " ".join(filter(None, (nic.driver, nic.bus, speed)))
    return f"{hardware}{'  ' if hardware else ''}{purpose(survey, host, nic)}"


def purpose(survey: Survey, host: Found, nic: Nic) -> str:
    """Describe a NIC's apparent use (management, cable or uplink), or else its link state."""
    end = End(host.name, nic.name)
    if nic.name in host.management_nics:
        return f"management, {host.address}{f' on {host.management}' if nic.name != host.management else ''}"
    if cable := next((one for one in survey.cables() if end in one.ends), None):
        return f"cable to {next(other for other in cable.ends if other != end)}"
    if nic.name == survey.uplink():
        return "uplink"
    link_probe = survey.probes.get(end)
    return "link" if link_probe and link_probe.carrier else "no link"


def _node(survey: Survey, host: Found, frame: Frame) -> Entry:
    settings = {"address": word(host.address)}
    if host.management not in {"eth0", ""}:
        settings["management_nic"] = word(host.management)
    kept = frame.nodes.get(host.name, {})
    settings |= {key: scalar(value) for key, value in kept.items() if key != "disks"}
    if macs := _pins(survey, host, frame):
        settings["macs"] = f"{{{', '.join(f'{word(nic)}: {scalar(mac)}' for nic, mac in macs.items())}}}"
    disks = _disks(host, kept.get("disks") or (), frame.pool_disks.get(host.name, ()))
    return Entry(host.name, settings, list(disks))


def _disks(host: Found, configured: Sequence[Any], pool_disks: Collection[str]) -> Iterator[tuple[Any, str]]:
    """Yield the configured disks as they are, and then the empty ones that have no use yet, each with a comment."""
    comments = {path: _disk_comment(disk) for disk in host.usable for path in (disk.stable, disk.facts.path)}
    speeds = {path: _speed(disk) for disk in host.facts.disks for path in (disk.stable, disk.facts.path)}
    used = set(pool_disks)
    for one in configured:
        entry = one if isinstance(one, dict) else {"path": one}
        used |= {entry[key] for key in ("path", "db") if key in entry}
        remarks = [comments.get(entry["path"], "")]
        if speed := speeds.get(entry.get("db", "")):
            remarks.append(f"db: {speed}")
        yield one, "; ".join(filter(None, remarks))
    yield from ((one.stable, comments[one.stable]) for one in host.usable if not used & {one.stable, one.facts.path})


def _pins(survey: Survey, host: Found, frame: Frame) -> dict[str, str]:
    """Return the MAC address of each mesh NIC whose name should be bound to its hardware, keyed by NIC name."""
    nics = sorted({end.nic for cable in survey.cables() for end in cable.ends if end.node == host.name})
    nics = [] if "paths" in frame.nodes.get(host.name, {}) else nics
    pinned = (nic for nic in nics if frame.pin_macs or (frame.pin_macs is None and not is_kernel_name(nic)))
    return {nic: survey.probes[End(host.name, nic)].mac for nic in pinned}


def cable_text(cable: Segment) -> str:
    """Format a cable in the syntax of the topology file."""
    a, b = cable.ends
    return f"{a} <-> {b}"


def _mesh(survey: Survey) -> Iterator[str]:
    numbers = node_ids({host.name: None for host in survey.hosts}).values()
    elsewhere = [address for host in survey.hosts for nic in host.facts.nics for address in nic.addresses]
    routed = [network for host in survey.hosts for network in host.facts.networks]
    used = networks([*elsewhere, *routed, *(host.address for host in survey.hosts)])
    yield from mesh(free_loopbacks(numbers, used), free_links(numbers, used))
    ends = [survey.nic(end) for cable in survey.cables() for end in cable.ends]
    if ends and all(nic and nic.max_mtu >= _JUMBO for nic in ends):
        yield f"  # mtu: {_JUMBO}    # all cable NICs support jumbo frames"
    yield ""
    yield from _segment(survey)
    yield from _uplink(survey)


def _segment(survey: Survey) -> Iterator[str]:
    """Yield a commented-out `segment` section for several wired hosts that have no cables between them."""
    own = survey.hosts[0].management
    if len(survey.hosts) == 1 or survey.cables() or not own or any(host.on_wifi for host in survey.hosts):
        return
    yield "# Without cables, the cluster can use the LAN (docs/how-to/links.md). To do so, uncomment:"
    yield f"# segment: {{nic: {word(own)}}}"
    for host in survey.hosts:
        if host.management not in {own, ""}:
            yield f"# In that case, also set `segment_nic: {word(host.management)}` for {host.name}."
    yield ""


def _uplink(survey: Survey) -> Iterator[str]:
    """Yield the commented-out sections that connect instances to the outside."""
    if nic := survey.uplink():
        yield from unknown_uplink(nic, "has this name on all hosts, and is on a separate network")
    elif shared := lan.proposal(survey):
        yield from shared_lan(shared)
    elif any(host.on_wifi for host in survey.hosts):
        yield "# Instances cannot share a Wi-Fi NIC. To give them a way out, use a NAT bridge (docs/how-to/uplink.md)."
        return
    else:
        yield from unknown_uplink()
    yield ""
    yield from lan_network(enabled=False)


def _disk(disk: DiskFacts) -> str:
    named = " ".join(filter(None, (disk.model, disk.serial)))
    return f"{disk.size / 1e9:.1f} GB{f', {named}' if named else ''}"


def _disk_comment(disk: FoundDisk) -> str:
    remarks = [_disk(disk.facts)]
    if disk.facts.size < SMALL:
        remarks.append("very small for Ceph")
    if disk.speed:
        remarks.append(_speed(disk))
    return "; ".join(remarks)


def _speed(disk: FoundDisk) -> str:
    return f"{disk.speed.writes:.0f} synchronous writes/s: {fitness(disk.speed, disk.facts)}" if disk.speed else ""


def _size(number: int) -> str:
    return f"{number / (1 << 30):.1f} GiB"
