# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `discover` command, which inspects running hosts and writes a topology file."""

import sys
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.exits import INVALID
from meshctl.cli.files import new_file_errors, out_option, write_new
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options, accept_new_option
from meshctl.cli.prompt.login import login_options, minimal_topology
from meshctl.cli.topology_path import default_topology
from meshctl.cli.view.output import counted, emit_json
from meshctl.cli.view.wrapping import echo
from meshctl.textfile import check_new

if TYPE_CHECKING:
    from meshctl.discover.survey import Found, Survey
    from meshctl.discover.write import Frame
    from meshctl.host.ssh import SshHost
    from meshctl.topology import Topology


@dataclass(frozen=True)
class SurveyRequest:
    """The hosts to inspect, and the settings to include in the new topology."""

    topology: "Topology"
    frame: "Frame"
    named: Mapping[str, str]
    accept_new: bool
    disks: bool
    """Whether to measure the speed of empty disks."""


@click.command(
    short_help="Create a topology by inspecting hosts and their cables.",
    epilog=examples("discover --host pc1.lan --host pc2.lan --host pc3.lan"),
)
@click.argument("topology", required=False, type=click.Path(path_type=Path))
@click.option(
    "--host",
    "hosts",
    multiple=True,
    metavar="[NAME=][USER@]ADDR",
    help="A host's management address; repeat for each host.",
)
@click.option("--cluster", default="mesh", show_default=True, help="The new cluster's name.")
@login_options
@click.option(
    "--pin-macs/--no-pin-macs",
    default=None,
    help="Identify cabled NICs by MAC address (default: all NICs except those with kernel names, such as eth1).",
)
@click.option("--disks", is_flag=True, help="Also measure empty disks. Writes test data and erases it afterwards.")
@out_option
@accept_new_option
@click.pass_obj
def discover(options: Options, /, topology: Path | None, out: Path | None, *, accept_new: bool, **given: Any) -> int:
    """Inspect the NICs, disks, memory and operating system of all hosts, detect the cables, and write a topology.

    Specify the hosts with --host, or pass an existing topology, whose settings are kept. The hosts are not changed,
    except that --disks writes to each empty disk for a few seconds and records its speed in the file.
    """
    import asyncio

    from meshctl.errors import UsageError

    if out:
        check_new(out)
    if not (topology or given["hosts"]) and default_topology().exists():
        topology = default_topology()
    if bool(topology) == bool(given["hosts"]):
        raise UsageError("pass either --host or a topology", advice="For example: meshctl discover --host 192.0.2.11 …")
    request = _from_topology(topology, given, accept_new) if topology else _from_hosts(given, accept_new)
    survey = asyncio.run(_survey(options, request))
    return _show(options, survey, request.frame, out or (_default_file(options) if given["hosts"] else None))


def _default_file(options: Options) -> Path | None:
    """Return the file for a new topology, or None if the topology goes to standard output."""
    if options.json or not sys.stdout.isatty():
        return None
    if errors := new_file_errors(str(default_topology())):
        echo(f"{errors[0]}, so the new topology is only printed. To save it, pass --out FILE.", err=True)
        return None
    return default_topology()


def _from_hosts(given: Mapping[str, Any], accept_new: bool) -> SurveyRequest:  # noqa: FBT001  (a flag passed on)
    from meshctl.discover.write import Frame
    from meshctl.errors import UsageError

    pairs = [(name, address) for name, _, address in (text.rpartition("=") for text in given["hosts"])]
    names = [name or f"host{i}" for i, (name, _) in enumerate(pairs, 1)]
    if twice := [name for name, count in Counter(names).items() if count > 1]:
        raise UsageError(f"--host {twice[0]} is given twice", advice="Specify each host only once.")
    addresses = dict(zip(names, (address for _, address in pairs), strict=True))
    topology = minimal_topology(given["cluster"], addresses, given)
    frame = Frame(topology.cluster, topology.ssh, given["pin_macs"], _today())
    return SurveyRequest(topology, frame, {name: name for name, _ in pairs if name}, accept_new, given["disks"])


def _from_topology(path: Path, given: Mapping[str, Any], accept_new: bool) -> SurveyRequest:  # noqa: FBT001  (a flag passed on)
    from meshctl.discover.write import DISCOVERED, Frame, preserved_sections
    from meshctl.topology import load, read
    from meshctl.topology.positions import parse

    loaded, text = load(path), read(path)
    configured = parse(text).data["nodes"]
    nodes = {name: {key: node[key] for key in node if key not in DISCOVERED} for name, node in configured.items()}
    pinned = any(
        node.get("macs") for node in configured.values()
    )  # Keep pinning NICs if the topology already pins some.
    pins = (pinned or None) if given["pin_macs"] is None else given["pin_macs"]
    pool_disks = {node.name: loaded.pool_disks(node.name) for node in loaded.nodes}
    frame = Frame(loaded.cluster, loaded.ssh, pins, _today(), preserved_sections(text), nodes, pool_disks)
    return SurveyRequest(loaded, frame, {node.name: node.name for node in loaded.nodes}, accept_new, given["disks"])


def _today() -> str:
    from datetime import UTC, datetime

    return datetime.now(UTC).date().isoformat()


async def _survey(options: Options, request: SurveyRequest) -> "Survey":
    from meshctl.discover.survey import survey
    from meshctl.operations.connection import connect_all_hosts

    topology, state = request.topology, options.state(request.topology)
    state.ensure()
    echo(f"connecting to {counted(len(topology.nodes), 'host')}", err=True)
    async with connect_all_hosts(topology, options, state, accept_new=request.accept_new) as hosts:
        echo("inspecting the hosts and probing every NIC (about 10 s)", err=True)
        addresses = {node.name: node.management for node in topology.nodes}
        ports = {node.name: tuple(plug.nic for plug in node.plugs) for node in topology.nodes}
        found = await survey(hosts, addresses, request.named, ports)
        return await _add_disk_speeds(found, hosts, addresses) if request.disks else found


async def _add_disk_speeds(found: "Survey", hosts: "Mapping[str, SshHost]", addresses: Mapping[str, str]) -> "Survey":
    """Measure the speed of the empty disks, and add the results to the discovered hardware in `found`.

    The cluster lock is held during the measurement, so that no bootstrap can use the disks at the same time.
    """
    from meshctl.agent import reserved
    from meshctl.discover.speeds import with_speeds
    from meshctl.host.clusterlock import locked
    from meshctl.host.holder import Holder
    from meshctl.host.reservations import Reservations

    def say(text: str) -> None:
        echo(text, err=True)

    holder = Holder.here("discover")
    async with locked(hosts, holder, say=say), Reservations().published(hosts, holder, reserved.CABLES):
        return await with_speeds(found, {addresses[key]: host for key, host in hosts.items()}, say)


def _show(options: Options, survey: "Survey", frame: "Frame", out: Path | None) -> int:
    from meshctl.discover.write import topology_text
    from meshctl.topology import TopologyError, loads

    text = topology_text(survey, frame)
    if out:
        write_new(out, text)
    faults = []
    try:
        loads(text, out or Path("the topology"))
    except TopologyError as error:
        faults = [finding.message for finding in error.findings]
    if options.json:
        emit_json("discover", as_json(survey, text, faults, out))
    elif not out:
        click.echo(text, nl=False)
    for message in [*survey.oddities(), *(f"the topology needs editing: {fault}" for fault in faults)]:
        echo(message, err=True)
    found = (counted(len(survey.hosts), "host"), counted(len(survey.cables()), "cable"))
    disks = counted(sum(len(host.usable) for host in survey.hosts), "empty disk")
    echo(f"{', '.join((*found, disks))}{f'; written to {out}' if out else ''}", err=True)
    return INVALID if faults else 0


def as_json(survey: "Survey", text: str, faults: list[str], out: Path | None) -> dict[str, Any]:
    """Return the JSON output of `discover`, without the `schema` key."""
    return {
        "ok": not faults,
        "hosts": [_host(survey, host) for host in survey.hosts],
        "segments": [{"kind": str(one.kind), "ends": [str(end) for end in one.ends]} for one in survey.segments],
        "oddities": list(survey.oddities()),
        "faults": faults,
        "file": str(out) if out else None,
        "topology": text,
    }


def _host(survey: "Survey", host: "Found") -> dict[str, Any]:
    from meshctl.discover.write import purpose
    from meshctl.services.disks import figures
    from meshctl.topology import End

    facts = host.facts
    nics = [
        {
            "name": nic.name, "mac": nic.mac, "driver": nic.driver, "bus": nic.bus, "addresses": list(nic.addresses),
            "carrier": bool(link_probe and link_probe.carrier), "speed_mbit": link_probe.speed if link_probe else None,
            "purpose": purpose(survey, host, nic),
        }
        for nic in facts.nics
        for link_probe in [survey.probes.get(End(host.name, nic.name))]
    ]  # fmt: skip
    disks = [
        {
            "path": disk.facts.path, "name": disk.stable, "model": disk.facts.model, "serial": disk.facts.serial,
            "size": disk.facts.size, "unfit": host.why_not_proposed(disk), **figures(disk.speed, disk.facts),
        }
        for disk in facts.disks
    ]  # fmt: skip
    return {
        "name": host.name, "address": host.address, "hostname": facts.hostname, "os": facts.os, "kernel": facts.kernel,
        "architecture": facts.architecture, "cpus": facts.cpus, "cpu": facts.cpu, "memory": facts.memory,
        "nics": nics, "disks": disks,
    }  # fmt: skip
