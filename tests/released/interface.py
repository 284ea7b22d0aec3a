"""Describe what others rely on as plain data, and record it with the code of a release.

python -m tests.released.interface VERSION COMMIT
"""

import inspect
import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import click
import yaml

from meshctl import errors
from meshctl.cli.main import root
from meshctl.condition.reference import issues_page
from meshctl.engine.discovery import roles_of
from meshctl.topology import load
from meshctl.topology.monitoring import Monitoring
from tests.released import role_interface
from tests.released.source import source_of

_HERE = Path(__file__).parent


def options(command: click.Command, path: str = "") -> dict[str, list[str]]:
    """Every command with all spellings of its options; arguments by their names."""
    names = [name for one in command.params for name in (one.opts if isinstance(one, click.Option) else [one.name])]
    found = {path: sorted(map(str, names))}
    if isinstance(command, click.Group):
        for name, below in command.commands.items():
            found |= options(below, f"{path} {name}".strip())
    return found


def keys(schema: dict[str, Any], files: dict[str, dict[str, Any]]) -> list[str]:
    """Every key of the documents of this JSON schema, as `problems[].host`; `!` marks those that are always there."""
    return sorted(set(_keys(schema, schema, files, "", ())))


def _keys(
    part: dict[str, Any], top: dict[str, Any], files: dict[str, dict[str, Any]], path: str, seen: tuple[str, ...]
) -> Iterator[str]:
    if (target := part.get("$ref")) and target not in seen:
        name, _, inside = target.partition("#")
        there = files[name] if name else top
        found = there
        for step in inside.strip("/").split("/") if inside else ():
            found = found[step]
        yield from _keys(found, there, files, path, (*seen, target))
    for name, below in part.get("properties", {}).items():
        always = "!" if name in part.get("required", ()) else ""
        yield f"{path}{name}{always}"
        yield from _keys(below, top, files, f"{path}{name}.", seen)
    for word, sign in (("items", "[]."), ("additionalProperties", "*."), ("unevaluatedProperties", "*.")):
        if isinstance(below := part.get(word), dict):
            yield from _keys(below, top, files, f"{path.removesuffix('.')}{sign}", seen)
    for word in ("anyOf", "oneOf", "allOf"):
        for below in part.get(word, ()):
            yield from _keys(below, top, files, path, seen)


def schemas() -> dict[str, dict[str, Any]]:
    """Return the JSON schemas of the commands' output and of the topology file, by file name."""
    paths = (*Path("meshctl/cli/view/schemas").glob("*.json"), Path("topologies/topology.schema.json"))
    return {path.name: json.loads(path.read_text()) for path in sorted(paths, key=lambda path: path.name)}


def alert_names() -> list[str]:
    """Return the names of the alerts in the rules that Prometheus gets on three hosts."""
    topology = replace(load(Path("topologies/triangle.yaml")), monitoring=Monitoring())
    (role,) = (role for role in roles_of(topology) if role.name == "monitoring")
    (rules,) = (file for path, file in role.render(topology.nodes[0]).items() if path.endswith("/rules.yaml"))
    groups = yaml.safe_load(rules.content)["groups"]
    return sorted({rule["alert"] for group in groups for rule in group["rules"] if "alert" in rule})


def issue_names() -> list[str]:
    """Return the names of the known issues, which appear in the JSON of `doctor` and in the metrics."""
    return sorted(line.split("`")[1] for line in issues_page().splitlines() if line.startswith("| `"))


def link_files() -> dict[str, dict[str, str]]:
    """Return the files that configure each host's addresses and cables, for each recorded topology."""
    found = {}
    for file in sorted((_HERE / "topologies").glob("*.yaml")):
        topology = load(file)
        (role,) = (role for role in roles_of(topology) if role.name == "links")
        for node in topology.nodes:
            found[f"{file.stem} {node.name}"] = {path: one.content.decode() for path, one in role.render(node).items()}
    return found


def describe() -> dict[str, Any]:
    """Return the interface of the meshctl in the current directory."""
    files, classes = schemas(), dict(inspect.getmembers(errors, inspect.isclass))
    return {
        "options": options(root),
        "exit_codes": {name: one.exit_code for name, one in classes.items() if issubclass(one, errors.MeshctlError)},
        "keys": {name: keys(schema, files) for name, schema in files.items()},
        "alerts": alert_names(),
        "issues": issue_names(),
        "link_files": link_files(),
        "role_interface": {
            name: " ".join(role_interface.parameters(name)) for name in role_interface.documented_names()
        },
    }


def record(version: str, commit: str, directory: Path) -> None:
    """Run `describe` in the source of a release, and store the result."""
    source = source_of(commit, directory)
    for file in _HERE.glob("*.py"):
        shutil.copy(file, source / "tests/released")
    program = "import json; from tests.released.interface import describe; print(json.dumps(describe(), indent=1))"
    output = subprocess.check_output([sys.executable, "-c", program], cwd=source, timeout=120)
    (_HERE / f"{version}.json").write_bytes(output)


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        record(sys.argv[1], sys.argv[2], Path(temporary))
