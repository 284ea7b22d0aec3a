"""The summary of a run shows how long the operator waited."""

import json
import re
import time
from types import SimpleNamespace

from meshctl.cli import converge
from meshctl.cli.options import Options
from meshctl.operations.operation import Steps
from tests.roles import golden
from tests.unit.cli import recorded


def test_the_summary_includes_the_time_before_the_first_step(capsys):
    report, log = recorded.finished(), SimpleNamespace(files=["log"])
    for output in ("table", "json"):
        options = Options(output=output, began=time.monotonic() - 500)
        converge._show(converge.Job("bootstrap", golden.topology("triangle"), options, Steps([])), report, log)
    text, brace, rest = capsys.readouterr().out.partition("{")
    assert float(re.search(r"is healthy, .* ([\d.]+) s", text)[1]) >= 500
    assert json.loads(brace + rest)["wall_s"] == report.wall_s
