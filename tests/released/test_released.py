"""What the released versions offered still works. `interface.py` records it."""

import json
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

# The manual of 0.5.0 shows none of these. The changelog names their successors.
REMOVED = {"meshctl.contract.recovery:QuorumState.ALONE", "meshctl.contract.recovery:QuorumState.HELD"}
REMOVED_OPTIONS = {"reboot": {"--rolling"}, **{name: {"--patience"} for name in ("status", "doctor", "metrics")}}


@pytest.fixture(params=RELEASES)
def released(request):
    return RELEASES[request.param]


def _missing(then, now):
    return {name: lost for name, words in then.items() if (lost := set(words) - set(now.get(name, ())))}


def test_commands_take_the_options_they_took(released) -> None:
    assert _missing(released["options"], interface.options(root)) == REMOVED_OPTIONS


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


def test_alerts_keep_their_names(released) -> None:
    then = released["alerts"]
    assert set(then) - set(interface.alert_names()) == set()


def test_known_issues_keep_their_names(released) -> None:
    then = released["issues"]
    assert set(then) - set(interface.issue_names()) == set()


def test_roles_can_make_the_calls_that_they_made(released) -> None:
    then = {name: one for name, one in released["role_interface"].items() if name not in REMOVED}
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


def test_topology_files_give_the_hosts_the_addresses_that_they_gave(released) -> None:
    assert all(released["link_files"].values())
    assert interface.link_files() == released["link_files"]


@pytest.mark.parametrize("path", sorted((HERE / "topologies").glob("*.yaml")), ids=lambda path: path.stem)
def test_every_role_renders_the_topology_files(path: Path) -> None:
    topology = load(path)
    rendering = {role.name for role in roles_of(topology) if all(map(role.render, topology.nodes))}
    assert rendering >= {"links", "frr", "firewall"}
