# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `instance import` command, which creates an instance from a disk image, an OVA or a Proxmox backup."""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options, node_named
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import emit_json, one_line
from meshctl.cli.view.tables import columns
from meshctl.cli.view.wrapping import echo

if TYPE_CHECKING:
    from meshctl.cli.view.byte_progress import ByteProgress
    from meshctl.host.base import Host
    from meshctl.operations.instance_import.definition import Choices
    from meshctl.operations.instance_import.guest import Guest
    from meshctl.operations.instance_import.receiver import Job
    from meshctl.topology import Topology

_START_TIMEOUT = 1800.0
"""The timeout in seconds for the first start, at which Incus may change the owner of every file of a container."""


def _memory(_ctx: click.Context, _param: click.Parameter, value: str | None) -> int:
    from meshctl.topology.sizes import bytes_of

    if value is not None and not re.fullmatch("[1-9][0-9]{0,6}[MGT]i?B", value):
        raise click.BadParameter(f"{value!r} is not a size such as 512MiB or 4GiB")
    return bytes_of(value or 0)


@click.command(
    "import",
    short_help="Import a disk image, an OVA or a Proxmox backup.",
    epilog=examples("instance import mail.ova --dry-run", "instance import web.qcow2 --memory 4GiB --start"),
)
@topology_argument
@click.argument("source", metavar="SOURCE", type=click.Path(path_type=Path, dir_okay=False))
@click.option("--name", metavar="NAME", help="Name of the instance (default: the name in SOURCE, or its file name).")
@click.option("--project", metavar="NAME", help="Create the instance in this Incus project.")
@click.option("--pool", metavar="NAME", help="Storage pool on Ceph (default: incus.remote_pool).")
@click.option(
    "--network",
    "networks",
    metavar="NAME",
    multiple=True,
    help="Network for each NIC in turn; `none` omits the NIC (default: the network of the default profile).",
)
@click.option("--target", metavar="NODE", help="Place the instance on this host.")
@click.option("--cpus", metavar="COUNT", type=click.IntRange(1), help="Override the number of CPUs.")
@click.option("--memory", metavar="SIZE", callback=_memory, help="Override the memory size, such as 4GiB.")
@click.option("--firmware", type=click.Choice(["bios", "uefi", "uefi-secure"]), help="Override the firmware type.")
@click.option("--new-macs", is_flag=True, help="Generate MAC addresses instead of keeping those in SOURCE.")
@click.option("--start", is_flag=True, help="Start the instance after the import.")
@click.option("--dry-run", is_flag=True, help="Show the instance that would be created, and change nothing.")
@click.pass_obj
def import_(options: Options, /, topology: Path, source: Path, *, start: bool, dry_run: bool, **chosen: Any) -> int:
    """Create an instance on Ceph from SOURCE, a file on this machine.

    SOURCE is a qcow2, raw or VMDK disk, an OVA or OVF, or a Proxmox VE backup (vzdump) of a container or a virtual
    machine. The instance gets the CPUs, memory, firmware type and MAC addresses that SOURCE records. SOURCE is never
    changed, and an interrupted import is undone.
    """
    import asyncio

    from meshctl.cli.view.byte_progress import ByteProgress
    from meshctl.operations.instance_import.sources import open_source
    from meshctl.topology import load

    loaded = load(topology)
    if chosen["target"]:
        node_named(loaded, chosen["target"])
    with ByteProgress() as progress, open_source(source, progress.update) as guest:
        run = _Import(options, loaded, guest, _choices(loaded, source, guest, chosen), start and not dry_run, dry_run)
        job = asyncio.run(run.execute(progress))
    run.show_result(job)
    return 0


def _choices(topology: "Topology", source: Path, guest: "Guest", chosen: dict[str, Any]) -> "Choices":
    from meshctl.errors import UsageError
    from meshctl.operations.instance_import.definition import Choices, check_choices, default_name

    if not (guest.container or topology.incus.virtual_machines):
        advice = "Set `incus.virtual_machines: true` in the topology, and run `meshctl bootstrap`."
        raise UsageError(f"{source.name} is a virtual machine, but the cluster runs only containers", advice=advice)
    defaults = {"name": default_name(guest.name or source.name), "pool": topology.incus.remote_pool}
    values: dict[str, Any] = defaults | {key: value for key, value in chosen.items() if value}
    choices = Choices(**values)
    check_choices(guest, choices)
    return choices


@dataclass(frozen=True)
class _Import:
    """One run of the command."""

    options: Options
    topology: "Topology"
    guest: "Guest"
    choices: "Choices"
    start: bool
    dry_run: bool

    async def execute(self, progress: "ByteProgress") -> "Job":
        """Import through one reachable host. The cluster lock is not taken, because a transfer can take hours."""
        from meshctl.operations.connection import connect_for_job
        from meshctl.operations.instance_import.planning import plan_import
        from meshctl.operations.instance_import.transfer import transfer

        state = self.options.state(self.topology)
        async with connect_for_job(self.topology, self.options, state, accept_new=False, some=True) as hosts:
            nodes = [node for node in self.topology.nodes if node.name in hosts]
            host = hosts[min(nodes, key=lambda node: (node.name != self.choices.target, node.witness)).name]
            job = await plan_import(host, self.guest, self.choices)
            if not self.options.json:
                self._describe(job)
            try:
                if not self.dry_run:
                    await transfer(host, self.guest, job)
            finally:
                progress.close()
            if self.start:
                await _start(host, job)
            return job

    def _notes(self, job: "Job") -> tuple[str, ...]:
        from meshctl.operations.instance_import.planning import import_notes

        return import_notes(self.guest, job)

    def _describe(self, job: "Job") -> None:
        echo(f"{job.name}: {job.instance['type'].replace('-', ' ')} in the project {job.project}")
        echo(columns(list(_hardware(job, self.choices.firmware or self.guest.firmware, self.guest))))
        for note in self._notes(job):
            echo(f"note: {one_line(note)}")

    def show_result(self, job: "Job") -> None:
        """Print the result as text or JSON."""
        if self.options.json:
            instance = {key: job.instance[key] for key in ("type", "config", "devices")}
            result = {"ok": True, "imported": not self.dry_run, "started": self.start, "name": job.name}
            details = {"project": job.project, **instance, "volumes": job.volumes, "notes": self._notes(job)}
            emit_json("instance-import", {**result, **details})
        elif self.dry_run:
            echo("Nothing was changed. To import it, omit --dry-run.")
        elif self.start:
            echo(f"{job.name} was imported and started.")
        else:
            echo(f"{job.name} was imported. Start it with `{shlex.join(_start_command(job))}`.")


def _hardware(job: "Job", firmware: str, guest: "Guest") -> Iterator[tuple[str, str]]:
    yield "CPUs", job.instance["config"].get("limits.cpu", "default (change with --cpus)")
    yield "memory", job.instance["config"].get("limits.memory", "default (change with --memory)")
    if firmware:
        yield "firmware", firmware
    if guest.windows:
        yield "system", "Windows, with the clock in local time"
    origins = {nic.name: f" (was on {nic.origin})" for nic in guest.nics if nic.origin}
    for name, device in job.instance["devices"].items():
        if device["type"] == "disk":
            yield name, f"{device.get('size') or job.volumes[device['source']]} in the pool {job.pool}"
        elif device["type"] == "nic":
            network = f"{device.get('network') or device.get('parent')}{origins.get(device['name'], '')}"
            yield name, f"{device.get('hwaddr', 'new MAC address')} on {network}"
        elif device["type"] == "tpm":
            yield name, "new and empty"


def _start_command(job: "Job") -> list[str]:
    return ["incus", "start", job.name, *([] if job.project == "default" else ["--project", job.project])]


async def _start(host: "Host", job: "Job") -> None:
    from meshctl.errors import HostError

    result = await host.run(_start_command(job), reason="--start was given", timeout=_START_TIMEOUT, ok=None)
    if not result.ok:
        message = f"{job.name} was imported, but does not start: {one_line(result.stderr)}"
        raise HostError(host.name, message, advice=f"Fix the cause, then run `{shlex.join(_start_command(job))}`.")
