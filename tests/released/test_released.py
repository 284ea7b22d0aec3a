"""What the released versions offered still works. `interface.py` records it."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl import errors
from meshctl.cli.main import root
from meshctl.engine.discovery import roles_of
from meshctl.topology import load
from tests.released import interface, role_interface

HERE = Path(__file__).parent
RELEASES = {path.stem: json.loads(path.read_text()) for path in sorted(HERE.glob("*.json"))}
SCHEMAS = interface.schemas()
WRITTEN_BY_PEOPLE = "topology.schema.json"


@pytest.fixture(params=RELEASES)
def released(request):
    return RELEASES[request.param]


def recorded(part):
    """Parametrize a test with a part of each release's interface. The earliest records lack some parts."""
    parts = {version: one[part] for version, one in RELEASES.items() if part in one}
    return pytest.mark.parametrize("then", parts.values(), ids=parts)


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


@recorded("alerts")
def test_alerts_keep_their_names(then) -> None:
    assert set(then) - set(interface.alert_names()) == set()


@recorded("issues")
def test_known_issues_keep_their_names(then) -> None:
    assert set(then) - set(interface.issue_names()) == set()


@recorded("role_interface")
def test_roles_can_make_the_calls_that_they_made(then) -> None:
    now = {name: role_interface.parameters(name) for name in then}
    assert [name for name in then if not role_interface.accepts_calls_of(then[name].split(), now[name])] == []


@pytest.mark.parametrize(
    ("now", "accepted"),
    [
        ("host unit= * reason", True),
        ("host unit= wait= * reason= restart=", True),
        ("unit host * reason", False),
        ("host unit * reason", False),
        ("host wait= unit= * reason", False),
        ("host * unit= reason", False),
        ("host unit= * why=", False),
        ("host unit= * reason restart", False),
    ],
)
def test_changed_parameters_are_noticed(now, accepted) -> None:
    assert role_interface.accepts_calls_of(["host", "unit=", "*", "reason"], now.split()) == accepted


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
