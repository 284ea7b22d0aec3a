"""Waiting: probes of any callable kind, and the error at the deadline."""

from functools import partial
from types import SimpleNamespace

import pytest

from meshctl.errors import WaitError
from meshctl.host import wait
from meshctl.host.wait import until


async def _look(answers: list[str]) -> str:
    return answers.pop(0)


async def test_a_lambda_that_returns_a_coroutine_is_awaited() -> None:
    answers = ["not yet", ""]
    await until("the answer", lambda: _look(answers), timeout=5, every=0.01)
    assert answers == []


async def test_the_error_repeats_what_was_last_seen() -> None:
    with pytest.raises(WaitError, match=r"waited 0\.05 s for the answer; last seen: no"):
        await until("the answer", lambda: _look(["no"] * 1), timeout=0.05, every=0.1)


@pytest.mark.parametrize(("seconds", "looks"), [(10, [0, 30, 60, 90]), (35, [0, 95]), (110, [0, 110])])
async def test_a_slow_look_is_followed_by_a_rest_that_ends(seconds, looks, monkeypatch):
    now, began = 0, []

    async def sleep(duration):
        nonlocal now
        now += duration

    async def slow():
        began.append(now)
        await sleep(seconds)
        return "busy"

    monkeypatch.setattr(wait, "time", SimpleNamespace(monotonic=lambda: now))
    monkeypatch.setattr(wait, "AsyncRetrying", partial(wait.AsyncRetrying, sleep=sleep))
    with pytest.raises(WaitError):
        await until("the answer", slow, timeout=100, attempts=2)
    assert began == looks
