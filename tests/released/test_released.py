"""What the released versions offered still works: commands, options, exit codes, keys of JSON and of topology files."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl import errors
from meshctl.cli.main import root
from meshctl.engine.discovery import roles_of
from meshctl.topology import load
from tests.released import interface

HERE = Path(__file__).parent
RELEASES = {path.stem: json.loads(path.read_text()) for path in sorted(HERE.glob("*.json"))}
SCHEMAS = {
    path.name: json.loads(path.read_text())
    for path in (*Path("meshctl/cli/view/schemas").glob("*.json"), Path("topologies/topology.schema.json"))
}


WRITTEN_BY_PEOPLE = "topology.schema.json"


@pytest.fixture(params=RELEASES)
def released(request):
    return RELEASES[request.param]


def _missing(then, now):
    return {name: lost for name, words in then.items() if (lost := set(words) - set(now.get(name, ())))}


def test_commands_take_the_options_they_took(released) -> None:
    assert _missing(released["options"], interface.options(root)) == {}


def test_errors_end_with_the_code_they_had(released) -> None:
    codes = {name: getattr(errors, name).exit_code for name in released["exit_codes"]}
    assert codes == released["exit_codes"]


def test_documents_have_the_keys_they_had(released) -> None:
    then = {name: keys for name, keys in released["keys"].items() if name != WRITTEN_BY_PEOPLE}
    assert _missing(then, {name: interface.keys(schema, SCHEMAS) for name, schema in SCHEMAS.items()}) == {}


def test_topology_files_may_have_the_keys_they_had_and_need_no_others(released) -> None:
    then, now = released["keys"][WRITTEN_BY_PEOPLE], interface.keys(SCHEMAS[WRITTEN_BY_PEOPLE], SCHEMAS)
    known = {key.removesuffix("!") for key in then}
    assert known <= {key.removesuffix("!") for key in now}
    assert {key for key in now if key.endswith("!") and key.removesuffix("!") in known} <= set(then)


@pytest.mark.parametrize("path", sorted((HERE / "topologies").glob("*.yaml")), ids=lambda path: path.stem)
def test_topology_files_lead_to_the_same_cluster(path: Path) -> None:
    then, now = load(path), load(Path("topologies") / path.name)
    assert [node.loopback for node in then.nodes] == [node.loopback for node in now.nodes]
    if path.stem in {"dual", "ipv6-only"}:  # These examples have gained an IPv6 router, which the observer probes.
        now = replace(now, uplink=then.uplink)
    files = [
        {**role.render(node)} for topology in (then, now) for role in roles_of(topology) for node in topology.nodes
    ]
    assert any(files)
    assert files[: len(files) // 2] == files[len(files) // 2 :]
