"""`upgrade`: what is shown before it is agreed to, and what JSON promises."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.cli.commands.upgrade import show
from meshctl.cli.main import run
from meshctl.engine.discovery import roles_of
from meshctl.operations.report import not_started
from meshctl.operations.upgrade import UpgradeCluster, as_json, runbook
from meshctl.services.apt import offer
from tests.roles import golden
from tests.unit.cli.schemas import check

TRIANGLE = golden.topology("triangle")
NEWER = offer((Path(__file__).parents[2] / "roles/system/data/offers.txt").read_text())
NOTHING = replace(NEWER, changes={}, replaced=frozenset())


def test_real_hosts_want_a_yes(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(("upgrade", str(TRIANGLE.source))) == 1
    assert "pass --yes" in capsys.readouterr().err


def test_packages_come_once_with_their_hosts() -> None:
    offers = {"node1": NEWER, "node2": NEWER, "node3": NOTHING}
    lines = "\n".join(show(offers, runbook(roles_of(TRIANGLE), offers))).splitlines()
    (frr,) = [line.split() for line in lines if line.startswith("  frr ")]
    assert frr == ["frr", "10.3-3+deb13u1", "10.3-3+deb13u1+mesh1", "localhost", "node1,", "node2"]
    assert lines[-1].startswith("  10. Open vSwitch on node1, node2, one by one")


def test_nothing_to_do() -> None:
    lines = "\n".join(show({"node1": NOTHING}, [])).splitlines()
    assert lines == ["Every installed package is up to date.", "Nothing to do."]


def test_json() -> None:
    offers = {"node1": NEWER, "node2": NOTHING}
    told = {"schema": "meshctl/upgrade/1", **not_started([]), **UpgradeCluster(offers).as_json()}
    assert check(json.dumps(told), "meshctl/upgrade/1")["packages"]["node2"] == []
    dry = {"schema": "meshctl/upgrade-dry-run/1", "packages": as_json(offers), "runbook": ["first"]}
    check(json.dumps(dry), "meshctl/upgrade-dry-run/1")
