"""The command line of `certify`; what it measures is in tests/unit/certify and tests/lab/diagnosis/test_certify.py."""

import json
from datetime import UTC, datetime
from pathlib import Path

import pytest

from meshctl.certify.document import as_json
from meshctl.certify.page import page
from meshctl.certify.verdicts import evaluate_measurements
from meshctl.cli.commands.certify import _write
from meshctl.errors import UsageError
from meshctl.operations.run_log import RunLog
from tests.unit.certify.measurements import healthy


def test_real_hosts_are_not_cut_off_without_asking(capsys: pytest.CaptureFixture[str], run_unreachable) -> None:
    assert run_unreachable("certify", "--failover") == 1
    captured = capsys.readouterr()
    assert "there is no terminal to ask for confirmation" in captured.err
    assert "pass --yes" in captured.err


def test_unreachable_hosts_are_reported_and_logged(
    capsys: pytest.CaptureFixture[str], run_unreachable, tmp_path: Path
) -> None:
    assert run_unreachable("certify") == 1
    captured = capsys.readouterr()
    assert captured.out == ""
    assert "1 of 1 hosts can't be reached" in captured.err
    (log,) = (tmp_path / "state" / "runs").iterdir()
    assert log.name.endswith("-certify.jsonl")
    assert json.loads(log.read_text().splitlines()[-1])["event"] == "run_ended_early"


def test_what_was_measured_is_in_the_log(tmp_path: Path) -> None:
    measured = healthy()
    with RunLog.of("certify", tmp_path, None) as log:
        log.note("run_finished", **as_json(measured, evaluate_measurements(measured)))
    told = json.loads(log.files[0].read_text())
    assert (told["event"], told["ok"], len(told["links"])) == ("run_finished", True, 3)


def test_the_page_is_written_or_it_says_why_not(tmp_path: Path) -> None:
    measured = healthy()
    checks = evaluate_measurements(measured)
    _write(tmp_path / "a.html", measured, checks)
    assert "3 links certified" in (tmp_path / "a.html").read_text()
    with pytest.raises(UsageError, match="No such file or directory"):
        _write(tmp_path / "missing" / "a.html", measured, checks)
    assert "2026-11-20 12:00:00 UTC" in page(measured, checks, datetime(2026, 11, 20, 12, tzinfo=UTC))


def test_links_are_not_cut_while_disks_are_measured(capsys: pytest.CaptureFixture[str], run_unreachable) -> None:
    assert run_unreachable("certify", "--failover", "--disks", "--yes") == 1
    assert "Run one after the other" in capsys.readouterr().err
