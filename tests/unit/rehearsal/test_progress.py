"""A rehearsal says what it is doing, and what an interruption has left behind."""

import io
import json
import time

import pytest

from meshctl.cli import failures
from meshctl.cli.commands.rehearse import interruption
from meshctl.operations.rehearsal.result import Result
from meshctl.operations.rehearsal.stage import Stage
from meshctl.operations.rehearsal.twin import step_progress
from meshctl.reminders import Reminders, reminding
from tests.roles import golden


async def test_a_long_phase_is_reported():
    lines = []
    reminders = Reminders(lines.append)
    with reminding(reminders), Stage(None, None, Result("c"), lines.append).phase("build the twin"):
        reminders.remind(time.monotonic() + 60)
    assert lines[-1].startswith('waiting for the phase "build the twin"')


def test_the_progress_of_the_twin_comes_from_its_unfinished_log():
    events = [{"event": "run_started", "steps": [{}] * 3}, *({"event": "step_started", "step": one} for one in "ab")]
    log = "".join(f"{json.dumps(one)}\n" for one in (*events, {"event": "step_finished", "step": "a"}))
    assert step_progress(log + '{"event": "st') == "1 of 3 steps have finished, running: b"
    assert step_progress("") == ""


@pytest.mark.parametrize(("exists", "advice"), [(False, "The twin was removed."), (True, "lab down")])
def test_an_interruption_says_what_became_of_the_twin(exists, advice):
    error, stream = interruption("twin-c", golden.topology("triangle"), twin_exists=exists), io.StringIO()
    assert failures.report(error, stream) == 130
    assert advice in stream.getvalue()
    assert advice in failures.document(error)["errors"][0]["advice"]
