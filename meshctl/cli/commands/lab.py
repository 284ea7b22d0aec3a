# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `lab` commands, which run a test cluster on this machine."""

import os
from collections.abc import Callable, Coroutine, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.files import write_new
from meshctl.cli.helptext import examples
from meshctl.cli.options import Group, Options, Seconds, node_argument
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import emit_json
from meshctl.cli.view.tables import columns
from meshctl.cli.view.wrapping import echo
from meshctl.textfile import check_new

if TYPE_CHECKING:
    from meshctl.lab.plan import PcPlan
    from meshctl.lab.status import CableStatus, HostStatus, LabStatus

_snapshot_argument = click.argument("snapshot", metavar="SNAPSHOT")
_ends = (click.argument("a", metavar="A"), click.argument("b", metavar="B"))


@click.group(
    "lab",
    cls=Group,
    short_help="Try a topology in a test cluster on this machine.",
    epilog=examples("lab up", "--lab bootstrap", "lab down"),
)
def group() -> None:
    """Boot the hosts of a topology in network namespaces on this machine. These commands require root.

    The lab is named after the cluster unless you pass --lab=NAME.
    """


@group.command(short_help="Boot the hosts, cables and uplink of a topology.", epilog=examples("lab up"))
@topology_argument
@click.option(
    "--image",
    type=click.Choice(["full", "bare"]),
    default="full",
    show_default=True,
    help="Host image: 'full' has the cluster's packages installed, and 'bare' has only sshd.",
)
@click.option(
    "--release",
    "releases",
    metavar="[HOST=]NAME",
    multiple=True,
    help="Debian release for all hosts or for one host: trixie (13, the default), bookworm (12) or forky (testing, a "
    "preview). May be repeated.",
)
@click.option(
    "--backports/--no-backports",
    default=None,
    help="Give Debian 13 Incus 7.0 from backports, or its own Incus 6.0. Default: `incus_series`, or else 7.0.",
)
@click.option(
    "--kernel",
    metavar="HOST",
    multiple=True,
    help="Boot this host on Debian's own kernel in an emulated machine, which is slow. May be repeated.",
)
@click.option(
    "--threads",
    metavar="HOST=NUMBER",
    multiple=True,
    help="Let Incus see only this many CPU threads on a host, to try unequal hosts. May be repeated.",
)
@click.option(
    "--pc",
    is_flag=True,
    help="Boot PCs as Debian's installer leaves them, with ifupdown, DHCP, a German locale, and NICs that negotiate.",
)
@click.option(
    "--carrier-delay",
    metavar="SECONDS",
    type=Seconds(0, 60),
    help="With --pc: the time that a NIC needs for its carrier (default: 4).",
)
@click.option("--spanning-tree", is_flag=True, help="With --pc: block a LAN port for 30 s after it gets its carrier.")
@click.option(
    "--lease-time",
    metavar="SECONDS",
    type=click.IntRange(30, 86400),
    help="With --pc: the duration of the router's DHCP leases (default: one day).",
)
@click.pass_obj
def up(
    options: Options,
    /,
    topology: Path,
    image: str,
    releases: tuple[str, ...],
    *,
    kernel: tuple[str, ...],
    threads: tuple[str, ...],
    backports: bool | None,
    **pc_options: Any,
) -> None:
    """Boot the topology's hosts and connect their cables and uplink. Running hosts are not changed."""
    from meshctl.lab import running
    from meshctl.topology import load

    loaded = load(topology)
    name = options.lab_name(loaded)
    _run(
        running.up(
            loaded,
            name=name,
            image_name=image,
            release=releases,
            backports=backports,
            kernel=kernel,
            threads=threads,
            pc=_pc_plan(image, **pc_options),
            progress=_progress,
        )
    )
    _show(options, "up", [name])


def _pc_plan(
    image: str, *, pc: bool, carrier_delay: float | None, spanning_tree: bool, lease_time: int | None
) -> "PcPlan | None":
    """Return the delays that the options of `lab up` ask for, or None without --pc."""
    from meshctl.errors import UsageError
    from meshctl.lab.plan import SPANNING_TREE_SECONDS, PcPlan

    if not pc:
        if carrier_delay is not None or spanning_tree or lease_time:
            raise UsageError("--carrier-delay, --spanning-tree and --lease-time apply only to PCs", advice="Add --pc.")
        return None
    if image != "full":
        raise UsageError("PCs have their own image, which has none of the cluster's packages", advice="Omit --image.")
    usual = PcPlan()
    return PcPlan(
        carrier_seconds=usual.carrier_seconds if carrier_delay is None else carrier_delay,
        blocking_seconds=SPANNING_TREE_SECONDS if spanning_tree else 0,
        lease_seconds=lease_time or usual.lease_seconds,
    )


@group.command(short_help="Adapt a topology to this machine's kernel.", epilog=examples("lab adapt --out lab.yaml"))
@topology_argument
@click.option(
    "--out", type=click.Path(path_type=Path, dir_okay=False), help="Write to this new file (default: standard output)."
)
@click.pass_obj
def adapt(options: Options, topology: Path, out: Path | None) -> None:
    """Write a copy of the topology without the features that this machine's kernel lacks, and list those features.

    The new file has no comments. Files that it refers to, such as certificates, must be next to it.
    """
    from meshctl.lab.adapting import adapt_topology
    from meshctl.lab.capabilities import missing_modules
    from meshctl.topology import load, read

    if out:
        check_new(out)
    load(topology)
    text, left_out = adapt_topology(read(topology), _run(missing_modules()))
    if out:
        write_new(out, text)
    if options.json:
        emit_json("lab-adapt", {"topology": text, "left_out": left_out})
    elif not out:
        click.echo(text, nl=False)
    for sentence in left_out:
        echo(f"in the lab: {sentence}", err=True)


@group.command(epilog=examples("lab down"))
@topology_argument
@click.pass_obj
def down(options: Options, topology: Path) -> None:
    """Stop the lab and delete all its data."""
    from meshctl.lab import running

    name = _name(options, topology)
    found = _run(running.down(name))
    if options.json:
        emit_json("lab-down", {"labs": []})
    else:
        echo(f"lab {name} was removed" if found else f"there was no lab {name}")


@group.command(epilog=examples("lab status"))
@click.argument("topology", required=False, type=click.Path(path_type=Path))
@click.pass_obj
def status(options: Options, topology: Path | None) -> None:
    """Show the lab of a topology, or all labs."""
    from meshctl.lab.status import names

    _show(options, "status", [_name(options, topology)] if topology else names(), machine=True)


@group.command(
    context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False},
    short_help="Log in to a host, or run a command there.",
    epilog=examples("lab ssh node1 incus list"),
)
@topology_argument
@node_argument
@click.argument("command", metavar="[CMD]…", nargs=-1, type=click.UNPROCESSED)
@click.pass_obj
def ssh(options: Options, topology: Path, node: str, command: Sequence[str]) -> None:
    """Log in to a lab host, or run a command there and exit with that command's exit code."""
    from meshctl.lab import requirements
    from meshctl.lab.login import ssh_argv

    requirements.check()
    argv = ssh_argv(_name(options, topology), node, command)
    os.execvp(argv[0], argv)  # noqa: S606  (no shell; ssh gets the terminal)


@group.command(short_help="Unplug every cable between A and B.", epilog=examples("lab cut node1 node2"))
@topology_argument
@_ends[0]
@_ends[1]
@click.option("--silent", is_flag=True, help="Drop all packets, but keep the carrier up on both hosts.")
@click.option("--one-way", is_flag=True, help="Like --silent, but drop only the packets that A sends.")
@click.pass_obj
def cut(options: Options, topology: Path, a: str, b: str, *, silent: bool, one_way: bool) -> None:
    """Unplug every cable between A and B. Each end is HOST, HOST:NIC, or a switch such as `switch1`."""
    from meshctl.lab import cables

    if silent or one_way:
        _change(options, "cut", topology, lambda name: cables.cut_silently(name, a, b, one_way=one_way))
    else:
        _change(options, "cut", topology, lambda name: cables.cut(name, a, b))


@group.command(epilog=examples("lab heal node1 node2"))
@topology_argument
@_ends[0]
@_ends[1]
@click.pass_obj
def heal(options: Options, topology: Path, a: str, b: str) -> None:
    """Reconnect the cables between A and B."""
    from meshctl.lab import cables

    _change(options, "heal", topology, lambda name: cables.heal(name, a, b))


@group.command(short_help="Interrupt the links of NICs for some seconds.", epilog=examples("lab flap node1:eth1"))
@topology_argument
@click.argument("ends", metavar="HOST[:NIC]…", nargs=-1, required=True)
@click.option(
    "--seconds",
    metavar="SECONDS",
    type=Seconds(0, 3600),
    help="Time without a carrier (default: 4, or as in `lab up`).",
)
@click.pass_obj
def flap(options: Options, topology: Path, ends: tuple[str, ...], seconds: float | None) -> None:
    """Let NICs negotiate their links again, and wait until the links are back. HOST means all its mesh NICs."""
    from meshctl.lab import cables

    _change(options, "flap", topology, lambda name: cables.renegotiate(name, ends, seconds))


@group.command(short_help="Plug cables into other NICs.", epilog=examples("lab replug --swap node1:eth1 node1:eth2"))
@topology_argument
@click.argument("ends", metavar="[HOST:NIC]…", nargs=-1)
@click.option("--swap", is_flag=True, help="Swap the cables of two NICs.")
@click.option("--switch", is_flag=True, help="Plug all given NICs into one switch.")
@click.pass_obj
def replug(options: Options, topology: Path, ends: tuple[str, ...], *, swap: bool, switch: bool) -> None:
    """Connect two NICs with a cable, unplugging their current cables.

    Without arguments, restore the cabling of the topology.
    """
    from meshctl.errors import UsageError
    from meshctl.lab import cables

    if switch and not swap and len(ends) > 1:
        _change(options, "replug", topology, lambda name: cables.share(name, ends))
    elif len(ends) == 2 and ends[0] != ends[1] and not switch:  # noqa: PLR2004
        move = cables.swap if swap else cables.connect
        _change(options, "replug", topology, lambda name: move(name, *ends))
    elif ends or swap or switch:
        raise UsageError("two different NICs must be given", advice="For example: node1:eth1 node2:eth2.")
    else:
        _change(options, "replug", topology, cables.restore)


@group.command("power-off", epilog=examples("lab power-off node2"))
@topology_argument
@node_argument
@click.pass_obj
def power_off(options: Options, topology: Path, node: str) -> None:
    """Cut a host's power, as if its cord were pulled."""
    from meshctl.lab import running

    _change(options, "power-off", topology, lambda name: running.power_off(name, node))


@group.command("power-on", epilog=examples("lab power-on node2"))
@topology_argument
@node_argument
@click.pass_obj
def power_on(options: Options, topology: Path, node: str) -> None:
    """Switch a host on and wait for its sshd."""
    from meshctl.lab import running

    _change(options, "power-on", topology, lambda name: running.power_on(name, node))


@group.command(short_help="Replace a host with a new, empty machine.", epilog=examples("lab renew node2"))
@topology_argument
@node_argument
@click.option("--release", metavar="NAME", default="", help="Debian release, as for `lab up` (default: unchanged).")
@click.pass_obj
def renew(options: Options, topology: Path, node: str, release: str) -> None:
    """Replace a host with a new machine that has a fresh system, empty disks and a new SSH host key."""
    from meshctl.lab import running

    _change(options, "renew", topology, lambda name: running.renew(name, node, release, progress=_progress))


@group.command(short_help="Save the disks of all hosts as a snapshot.", epilog=examples("lab save before-upgrade"))
@topology_argument
@_snapshot_argument
@click.pass_obj
def save(options: Options, topology: Path, snapshot: str) -> None:
    """Save the disks of all hosts as a snapshot. Running hosts are powered off abruptly and started again."""
    from meshctl.lab import snapshots

    _change(options, "save", topology, lambda name: snapshots.save(name, snapshot))


@group.command(short_help="Restore the disks of all hosts from a snapshot.", epilog=examples("lab load before-upgrade"))
@topology_argument
@_snapshot_argument
@click.pass_obj
def load(options: Options, topology: Path, snapshot: str) -> None:
    """Restore the disks of all hosts from a snapshot, and start the hosts that were running when it was saved."""
    from meshctl.lab import snapshots

    _change(options, "load", topology, lambda name: snapshots.load(name, snapshot))


def _change(
    options: Options, command: str, topology: Path, change: Callable[[str], Coroutine[Any, Any, object]]
) -> None:
    """Call `change` with the name of the topology's lab, then print the lab's new state."""
    name = _name(options, topology)
    _run(change(name))
    _show(options, command, [name])


def _progress(text: str) -> None:
    """Print a progress message to standard error, with one line for each item of a semicolon-separated list."""
    echo(text.replace(": ", ":\n  ", 1).replace("; ", "\n  ") if "; " in text else text, err=True)


def _name(options: Options, topology: Path) -> str:
    from meshctl.topology import load

    return options.lab_name(load(topology))


def _run(what: Coroutine[Any, Any, Any]) -> Any:
    import asyncio

    from meshctl.lab import requirements

    try:
        requirements.check()
    except BaseException:
        what.close()
        raise
    return asyncio.run(what)


def _show(options: Options, command: str, names: Sequence[str], *, machine: bool = False) -> None:
    """Print the state of the named labs. If `machine` is true, also list the features that this kernel lacks."""
    found, without = _run(_read_labs(names, machine=machine))
    if options.json:
        missing = {"cannot_rehearse": without} if machine else {}
        emit_json(f"lab-{command}", {"labs": [_as_json(lab) for lab in found], **missing})
        return
    if not found:
        echo(f"there is no lab {names[0]}" if names else "there are no labs")
    for lab in found:
        echo(_as_text(lab))
    if without:
        echo("some features cannot be tested on this machine:\n" + "\n".join(f"  {sentence}" for sentence in without))


async def _read_labs(names: Sequence[str], *, machine: bool) -> "tuple[list[LabStatus], list[str]]":
    from meshctl.lab.capabilities import missing_features
    from meshctl.lab.status import status as look

    labs = [lab for lab in [await look(name) for name in names] if lab]
    return labs, await missing_features() if machine else []


def _as_json(lab: "LabStatus") -> dict[str, Any]:
    return {
        "name": lab.name,
        "state": lab.state,
        "image": lab.image,
        "hosts": [
            {
                "name": host.name,
                "state": host.state,
                "management": host.management,
                "release": host.release,
                "kernel": host.kernel,
            }
            for host in lab.hosts
        ],
        "cables": [{"cable": cable.name, "whole": cable.whole, "silent": list(cable.silent)} for cable in lab.cables],
    }


def _as_text(lab: "LabStatus") -> str:
    hosts = [[host.name, host.state, host.management, _system(host)] for host in lab.hosts]
    cables = [[cable.name, _condition(cable)] for cable in lab.cables]
    return "\n".join([f"lab {lab.name} is {lab.state}", columns(hosts), *([columns(cables)] if cables else [])])


def _system(host: "HostStatus") -> str:
    return f"{host.release}, with its own kernel" if host.kernel else host.release


def _condition(cable: "CableStatus") -> str:
    plug = "plugged in" if cable.whole else "cut"
    return f"{plug}, dropping all packets from {', '.join(cable.silent)}" if cable.silent else plug
