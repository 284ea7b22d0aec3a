"""Whoever expects meshctl to handle a guest is told the command that does."""

import json
import re
import shlex
from pathlib import Path

import pytest

from meshctl.cli.main import run
from tests.unit.cli.parsing import context_of

TRIANGLE = (Path(__file__).parents[3] / "topologies/triangle.yaml").read_text()
GUESTS = "incus: {projects: {shop: {pools: [remote]}}, instances: {dns: {}, shop/db: {}, node3: {}}}\n"


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("MESHCTL_TOPOLOGY", raising=False)
    for name in ("meshctl.yaml", "other.yaml"):
        Path(name).write_text(TRIANGLE + GUESTS)


@pytest.mark.parametrize(
    ("typed", "advised"),
    [
        ("instance start dns", "incus start NAME"),
        ("instance status dns", "incus info NAME"),
        ("instance reboot dns", "meshctl instance restart NAME"),
        ("list", "incus list"),
        ("exec dns -- sh", "incus exec NAME -- COMMAND"),
        ("restart dns", "meshctl instance restart NAME"),
        ("install", "meshctl bootstrap"),
        ("check", "meshctl validate"),
        ("benchmark", "meshctl certify"),
        ("logs", "meshctl why"),
        ("render -o out", "--out"),
        ("init home", "--name NAME"),
        ("validate -f other.yaml", "meshctl validate FILE"),
        ("validate --json", "-o json"),
        ("version", "meshctl --version"),
        ("add pve4 --host 192.0.2.14", "meshctl add NODE"),
        ("bootstrap --dry-run", "meshctl plan"),
        ("status dns", "incus info dns"),
        ("shutdown shop/db", "incus stop db --project shop"),
        ("evacuate dns", "incus move dns --target HOST"),
        ("power dns off", "incus stop dns"),
    ],
)
def test_the_right_command_replaces_the_guess_from_the_spelling(typed, advised, capsys):
    assert run(typed.split()) == 1
    message = capsys.readouterr().err
    assert f"`{advised}`" in message
    assert "Did you mean" not in message


@pytest.mark.parametrize(
    ("typed", "advised"),
    [
        ("why dns", "why --instance dns"),
        ("why shop/db", "why --instance shop/db"),
        ("backup dns", "backup --out restic:REPOSITORY --only dns"),
        ("restore dns", "restore-backup BACKUP --only dns"),
        ("restore-backup dns", "restore-backup BACKUP --only dns"),
        ("reboot dns", "instance restart dns"),
        ("reboot other.yaml dns", "instance restart other.yaml dns"),
        ("destroy dns", "instance delete dns"),
    ],
)
def test_a_guest_in_the_wrong_place_gets_a_form_that_meshctl_accepts(typed, advised, capsys):
    assert run(typed.split()) == 1
    assert re.findall(r"is a guest.* run `meshctl (.*)`", capsys.readouterr().err) == [advised]
    assert typed.split()[-1] in str(context_of(shlex.split(advised)).params.values())


def test_a_host_that_shares_its_name_with_a_guest_is_a_host():
    assert context_of(["evacuate", "node3"]).params["node"] == "node3"


@pytest.mark.parametrize("typed", ["instance restrat dns", "certs lst"])
def test_a_misspelt_command_still_gets_the_guess(typed, capsys):
    assert run(typed.split()) == 1
    assert "Did you mean" in capsys.readouterr().err


def test_json_has_the_advice_too(capsys):
    assert run(["-o", "json", "instance", "stop", "dns"]) == 1
    assert "`incus stop NAME`" in json.loads(capsys.readouterr().out)["errors"][0]["advice"]


def test_a_topology_with_another_name_is_named(capsys):
    assert run(["validate", "other"]) == 1
    assert "Pass its whole name, other.yaml." in capsys.readouterr().err
    Path("meshctl.yaml").unlink()
    assert run(["validate"]) == 1
    assert "The only YAML file here is other.yaml." in capsys.readouterr().err
