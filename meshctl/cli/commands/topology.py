# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `validate`, `schema` and `render` commands, which do not contact any host."""

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.hardware import hardware_summary
from meshctl.cli.view.output import counted, emit_json
from meshctl.cli.view.tables import columns, table
from meshctl.cli.view.wrapping import echo

if TYPE_CHECKING:
    from meshctl.host.base import File
    from meshctl.topology import Finding, Topology, TopologyError


@click.command(short_help="Check a topology file.", epilog=examples("validate"))
@topology_argument
@click.pass_obj
def validate(options: Options, topology: Path) -> None:
    """Check a topology file for errors. With -v, also show the addresses that are derived from it.

    Warnings do not affect the exit code. docs/reference/lint.md explains every rule.
    """
    from meshctl.topology import TopologyError, load, warnings

    try:
        loaded = load(topology)
        found = warnings(topology)
    except TopologyError as error:
        if options.json:
            emit_json("validate", _errors_json(error))
        raise
    if options.json:
        emit_json("validate", _topology_json(loaded, found))
        return
    for warning in found:
        echo(warning.at(topology))
    echo(f"{topology}: cluster {loaded.cluster}, {hardware_summary(loaded)}; {_verdict(len(found))}")
    if options.verbose:
        echo(_addresses(loaded))


@click.command(epilog=examples("schema > topology.schema.json"))
def schema() -> None:
    """Print the JSON Schema of topology files, for editors."""
    import json

    from meshctl.topology.reference import json_schema

    click.echo(json.dumps(json_schema(), indent=2, ensure_ascii=False))


@click.command(
    short_help="Write the hosts' configuration files to a directory.", epilog=examples("render --out rendered")
)
@topology_argument
@click.option("--out", required=True, type=click.Path(path_type=Path, file_okay=False), help="Directory to write to.")
@click.pass_obj
def render(options: Options, topology: Path, out: Path) -> None:
    """Write the configuration files of each host to DIRECTORY/HOST/, without contacting any host."""
    from meshctl.topology import load

    written = [_write(out, *entry) for entry in _render_files(load(topology))]
    if options.json:
        emit_json("render", {"out": str(out), "files": written})
        return
    echo(f"{counted(len(written), 'file')} written to {out}")
    if options.verbose:
        echo(columns([[entry["role"], entry["mode"], f"{entry['node']}{entry['path']}"] for entry in written]))


def _render_files(topology: "Topology") -> list[tuple[str, str, str, "File"]]:
    """Return (role, node, path, file) for every rendered file, sorted by node and path.

    Raises MeshctlError if two roles write the same path.
    """
    from meshctl.engine.discovery import discover
    from meshctl.errors import MeshctlError

    found: dict[tuple[str, str], tuple[str, File]] = {}
    for name, role in discover().items():
        configured = role(topology)
        for node in topology.nodes:
            for path, file in configured.render(node).items():
                if (node.name, path) in found:
                    other = found[node.name, path][0]
                    raise MeshctlError(f"the roles {other} and {name} both write {path} on {node.name}")
                found[node.name, path] = (name, file)
    return [(role, node, path, file) for (node, path), (role, file) in sorted(found.items())]


def _write(out: Path, role: str, node: str, path: str, file: "File") -> dict[str, str]:
    from meshctl.errors import UsageError

    target = out / node / path.lstrip("/")
    try:
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(file.content)
        target.chmod(file.mode)
    except OSError as error:
        raise UsageError(
            f"{target} cannot be written: {error.strerror}", advice="Choose a different path for --out."
        ) from error
    return {"role": role, "node": node, "path": path, "mode": f"{file.mode:04o}"}


def _verdict(warnings: int) -> str:
    return counted(warnings, "warning") if warnings else "no errors found"


def _errors_json(error: "TopologyError") -> dict[str, Any]:
    return {"ok": False, "file": str(error.file), "findings": _findings("error", error.findings)}


def _findings(severity: str, findings: "Sequence[Finding]") -> list[dict[str, Any]]:
    return [
        {"severity": severity, "line": f.line, "column": f.column, "path": f.path, "message": f.message, "rule": f.rule}
        for f in findings
    ]


def _topology_json(topology: "Topology", warnings: "Sequence[Finding]") -> dict[str, Any]:
    return {
        "ok": True,
        "file": str(topology.source),
        "findings": _findings("warning", warnings),
        "cluster": topology.cluster,
        "nodes": [
            {"name": n.name, "id": n.id, "management": n.management, "loopback": str(n.loopback)}
            for n in topology.nodes
        ],
        "cables": [
            {"cable": str(c), "prefix": str(c.prefix) if c.prefix else None, "mtu": c.mtu} for c in topology.cables
        ],
    }


def _addresses(topology: "Topology") -> str:
    rows = [["host", "management", "loopback"]]
    rows += [[node.name, node.management, str(node.loopback)] for node in topology.nodes]
    cables = [["cable", "prefix", "MTU"]]
    cables += [[str(cable), str(cable.prefix or "link-local"), str(cable.mtu)] for cable in topology.cables]
    return f"{table(rows)}\n\n{table(cables)}"
