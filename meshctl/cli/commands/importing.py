# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `import` command, which adds manually created resources to a copy of the topology."""

import difflib
import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.files import write_new
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import Style, coloured, counted, emit_json, one_line
from meshctl.cli.view.wrapping import echo, echo_lines
from meshctl.textfile import check_new

if TYPE_CHECKING:
    from meshctl.contract.existing import Omission
    from meshctl.discover.existing import Completed
    from meshctl.engine.events import Change
    from meshctl.engine.preview import Preview
    from meshctl.topology import Topology


@click.command(
    "import",
    short_help="Add manually created resources to a copy of the topology.",
    epilog=examples("import --out new.yaml"),
)
@topology_argument
@click.option(
    "--out", type=click.Path(path_type=Path, dir_okay=False), help="Write to this new file (default: standard output)."
)
@click.option(
    "--with-changes", "changes", is_flag=True, help="Also import resources that the next bootstrap would modify."
)
@click.option("--instances", is_flag=True, help="Also import the containers and virtual machines.")
@click.pass_obj
def import_(options: Options, topology: Path, out: Path | None, *, changes: bool, instances: bool) -> None:
    """Write a copy of the topology that includes manually created storage pools, networks, projects and so on.

    The copy keeps all lines and comments of the original. The command lists the resources that a topology cannot
    express, and the changes that a bootstrap of the new file would make. The original file and the hosts are not
    changed, and no secrets are written. Files that the topology refers to, such as certificates, must be next to the
    new file.
    """
    import asyncio

    from meshctl.topology import load, read

    if out:
        check_new(out)
    loaded, text = load(topology), read(topology)
    completed, preview = asyncio.run(_import_resources(options, loaded, text, changes=changes, instances=instances))
    diff = list(_diff(text, completed.text, topology, out))
    shown = lines(completed, preview, [] if options.json else diff, coloured(sys.stderr))
    echo_lines(shown, err=True)
    if out:
        write_new(out, completed.text)
    if options.json:
        emit_json("import", as_json(completed, preview, diff, out))
    elif not out:
        click.echo(completed.text, nl=False)
    if completed.added:
        new = replace(loaded, source=out or Path("FILE"))
        following = "".join(f"\n  {options.line(command, new)}" for command in ("validate", "plan"))
        where = f"written to {out}" if out else "save it as FILE"
        echo(f"{counted(len(completed.added), 'new key')}; {where}. Next:{following}", err=True)


async def _import_resources(
    options: Options, topology: "Topology", text: str, *, changes: bool, instances: bool
) -> "tuple[Completed, Preview]":
    from meshctl.cli.commands.plan import preview_bootstrap
    from meshctl.contract.cluster import Cluster
    from meshctl.contract.existing import together
    from meshctl.discover.existing import complete, read_inventory, with_changes
    from meshctl.engine.discovery import roles_of
    from meshctl.engine.limits import EVERYTHING
    from meshctl.host.views import remembering
    from meshctl.operations.connection import connect_all_hosts
    from meshctl.roles.incus_instances.importing import importable_instances

    state = options.state(topology)
    echo(f"connecting to {counted(len(topology.nodes), 'host')}", err=True)
    async with connect_all_hosts(topology, options, state, accept_new=False) as hosts:
        async with remembering(hosts) as asked:
            cluster = Cluster(topology, asked, state)
            found = await read_inventory(cluster, roles_of(topology))
            if instances:
                found = together([found, await importable_instances(cluster)])
        completed = complete(text, topology.source, with_changes(found) if changes else found)
        return completed, await preview_bootstrap(Cluster(completed.topology, hosts, state), EVERYTHING)


def _diff(old: str, new: str, topology: Path, out: Path | None) -> Iterator[str]:
    names = (str(topology), str(out or "FILE"))
    return difflib.unified_diff(old.splitlines(), new.splitlines(), *names, lineterm="")


def lines(completed: "Completed", preview: "Preview", diff: Sequence[str], style: Style) -> Iterator[str]:
    """Yield the diff of the topology, the resources that were skipped, and the changes that a bootstrap would make."""
    from meshctl.cli.view.diffs import action_of, blocking_problems, in_colour

    yield from (in_colour(line, style) for line in diff)
    if completed.omitted:
        yield style("Not imported:", "yellow")
        yield from (f"  {one_line(what)}: {one_line(why)}" for why, what in _by_reason(completed.omitted).items())
    if preview.changes:
        yield style("A bootstrap of the new topology would change:", "yellow")
        yield from dict.fromkeys(f"  {one.step}: {action_of(one.step) or _reason(one)}" for one in preview.changes)
    yield from blocking_problems(preview, style)
    if not completed.added:
        yield "The topology already contains everything that can be imported."


def _reason(change: "Change") -> str:
    return one_line(f"{change.target}: {change.reason}" if change.kind == "file" else change.reason)


def _by_reason(omitted: "Sequence[Omission]") -> dict[str, str]:
    by_reason: dict[str, list[str]] = {}
    for omission in omitted:
        by_reason.setdefault(omission.why, []).append(omission.what)
    return {why: ", ".join(things) for why, things in by_reason.items()}


def as_json(completed: "Completed", preview: "Preview", diff: Sequence[str], out: Path | None) -> dict[str, Any]:
    """Return the JSON output of `import`, without the `schema` key."""
    changes = [{"step": one.step, "host": one.host, "reason": one.reason} for one in preview.changes]
    return {
        "file": str(out) if out else None,
        "topology": completed.text,
        "diff": "".join(f"{line}\n" for line in diff),
        "added": list(completed.added),
        "omitted": [{"what": one.what, "why": one.why} for one in completed.omitted],
        "changes": changes,
        "problems": [{"step": step, "host": one.host, "what": one.what} for step, one in preview.problems],
    }
