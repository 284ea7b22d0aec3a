# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `state show` and `state fetch` commands, which read the topology and CA stored in the cluster."""

from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.files import write_new
from meshctl.cli.helptext import examples
from meshctl.cli.options import Group, Options, accept_new_option
from meshctl.cli.prompt.login import login_options, minimal_topology
from meshctl.cli.topology_path import default_topology, topology_argument
from meshctl.cli.view.output import emit_json
from meshctl.cli.view.tables import table
from meshctl.cli.view.wrapping import echo, echo_lines
from meshctl.textfile import check_new

if TYPE_CHECKING:
    from meshctl.roles.handover.bundle import Bundle
    from meshctl.roles.handover.history import Run
    from meshctl.state import StateFolder
    from meshctl.topology import Topology

_SHOWN = 20


@dataclass(frozen=True)
class StoredState:
    """The topology, keys and run history that are stored in the cluster."""

    bundle: "Bundle | None"
    runs: "tuple[Run, ...]"


@click.group(
    "state",
    cls=Group,
    short_help="Show or fetch the topology and CA stored in the cluster.",
    epilog=examples("state show"),
)
def group() -> None:
    """Read the topology, SSH host keys, encrypted CA and run history from the cluster's replicated store."""


@group.command(short_help="Show the stored state and the most recent runs.", epilog=examples("state show"))
@topology_argument
@click.pass_obj
def show(options: Options, topology: Path) -> int:
    """Show the stored state and run history, and whether the stored topology matches the local file.

    This command changes nothing.
    """
    import asyncio

    from meshctl.topology import load
    from meshctl.topology.standalone import standalone

    loaded, text = load(topology), standalone(topology)
    kept = asyncio.run(_read_stored_state(options, loaded, options.state(loaded)))
    if options.json:
        emit_json("state", as_json(kept, text))
    else:
        echo_lines(lines(kept, text))
    return 0


@group.command(
    short_help="Copy the stored topology and CA to this machine.",
    epilog=examples("state fetch --host 192.0.2.11"),
)
@click.option("--host", required=True, metavar="ADDR", help="Management address of any host that is up.")
@click.option(
    "--out",
    default=default_topology,
    type=click.Path(path_type=Path, dir_okay=False),
    help="Write the topology to this new file (default: meshctl.yaml).",
)
@login_options
@accept_new_option
@click.pass_obj
def fetch(options: Options, /, host: str, out: Path, *, accept_new: bool, **login: Any) -> int:
    """Copy the stored topology to a new file, and the stored CA and SSH host keys to the local state directory.

    With these files, you can manage the cluster from this machine. The stored CA is your own, if it is encrypted.
    """
    import asyncio

    from meshctl.errors import SecretsError
    from meshctl.topology import loads

    check_new(out)
    single_host = minimal_topology("unknown", {"host": host}, login)
    temporary = _temporary_state(options, single_host)
    kept = asyncio.run(_read_stored_state(options, single_host, temporary, accept_new=accept_new)).bundle
    if kept is None:
        raise SecretsError(
            f"the cluster of {host} has no stored topology or CA",
            advice="To store them, run bootstrap on the machine that has the topology.",
        )
    topology = loads(kept.topology, out)
    written = store(kept, options.state(topology), (temporary.read_secret(temporary.known_hosts.name) or b"").decode())
    write_new(out, kept.topology)
    if options.json:
        emit_json("state-fetch", {"file": str(out), "by": kept.by, "at": kept.at, "written": written})
    for path in [str(out), *written]:
        echo(f"written: {path}", err=True)
    return 0


async def _read_stored_state(
    options: Options, topology: "Topology", state: "StateFolder", *, accept_new: bool = False
) -> StoredState:
    from meshctl.operations.connection import connect_for_job
    from meshctl.roles.handover import history
    from meshctl.roles.handover.role import read_bundle

    async with connect_for_job(topology, options, state, accept_new=accept_new, some=len(topology.nodes) > 1) as hosts:
        host = next(iter(hosts.values()))
        return StoredState(await read_bundle(host), await history.read_runs(host))


def _temporary_state(options: Options, topology: "Topology") -> "StateFolder":
    """Return a temporary state directory that keeps all changes in memory.

    The real directory is named after the cluster, whose name is unknown until the topology has been fetched.
    """
    from meshctl.state import StateFolder, VolatileState

    directory = options.state_dir or (options.state(topology) if options.lab is not None else None)
    path = directory.path if isinstance(directory, StateFolder) else directory
    return VolatileState(path or StateFolder.default(topology.cluster).path)


def store(kept: "Bundle", state: "StateFolder", seen: str) -> list[str]:
    """Write the fetched CA and SSH host keys to the state directory, and return the paths that changed.

    `seen` contains the host keys that were accepted while connecting. Raises SecretsError, without writing anything, if
    the directory contains a different CA.
    """
    from meshctl.errors import SecretsError
    from meshctl.operations import own_topologies
    from meshctl.pki.certs import bundle, same

    for name, text in kept.authorities.items():
        here = bundle((state.read_secret(name) or b"").decode(errors="replace"))
        if here and not same(here[0], next(iter(bundle(text)), "")):
            raise SecretsError(
                f"{state.path / name} differs from the CA that is stored in the cluster",
                advice="If you do not need the local CA, move that file away. Otherwise, use a different --state-dir.",
            )
    known = (state.read_secret(state.known_hosts.name) or b"").decode()
    merged = "".join(f"{line}\n" for line in dict.fromkeys(f"{known}\n{seen}\n{kept.known_hosts}".splitlines()) if line)
    wanted = {**kept.authorities, state.known_hosts.name: merged}
    changed = [name for name, text in wanted.items() if text and state.read_secret(name) != text.encode()]
    for name in changed:
        state.write_secret(name, wanted[name].encode())
    own_topologies.record_fetched(state, kept.topology)
    return [str(state.path / name) for name in changed]


def lines(kept: StoredState, here: str) -> Iterator[str]:
    """Yield the text output of `state show`. `here` is the text of the local topology."""
    if kept.bundle is None:
        yield "The cluster has no stored topology or CA. Run bootstrap to store them."
    else:
        same = "matches the local file" if kept.bundle.topology == here else "differs from the local file"
        yield f"topology  {same}; stored by {kept.bundle.by}, {kept.bundle.at}"
        yield f"CA        {', '.join(kept.bundle.authorities) or 'on every host'}"
        yield f"SSH keys  of {len(kept.bundle.known_hosts.splitlines())} hosts"
    if kept.runs:
        yield ""
        rows = [["STARTED", "BY", "COMMAND", "CHANGES", "SECONDS", ""]]
        for run in kept.runs[-_SHOWN:]:
            end = "ok" if run.ok else "; ".join(("failed", *run.problems))
            rows.append([run.at, run.by, run.command, str(run.changed), f"{run.wall_s:g}", end])
        yield table(rows, indent="")


def as_json(kept: StoredState, here: str) -> dict[str, Any]:
    """Return the JSON output of `state show`, without the `schema` key."""
    bundle = kept.bundle
    return {
        "kept": bundle is not None,
        "by": bundle.by if bundle else "",
        "at": bundle.at if bundle else "",
        "same_topology": bool(bundle and bundle.topology == here),
        "authorities": sorted(bundle.authorities) if bundle else [],
        "known_hosts": len(bundle.known_hosts.splitlines()) if bundle else 0,
        "runs": [asdict(run) for run in kept.runs],
    }
