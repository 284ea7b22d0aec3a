"""Polling for a condition, with a timeout and a description for the error message."""

import time
from collections.abc import Awaitable, Callable, Iterable
from math import inf
from typing import Self

from tenacity import AsyncRetrying, RetryError, retry_if_result, wait_exponential

from meshctl.errors import WaitError
from meshctl.reminders import waiting_for

REST = 2.0
"""The minimum pause after a check, as a multiple of the time that the check took."""

RESTED = 60.0
"""The maximum pause in seconds after a slow check."""


class Remaining(str):  # noqa: SLOT000  (a subclass of str cannot have slots)
    """The answer of a probe that also counts the work that is left. The timeout restarts at each new minimum."""

    amount: float

    def __new__(cls, text: str, amount: float) -> Self:
        answer = super().__new__(cls, text)
        answer.amount = amount
        return answer

    def __reduce__(self) -> tuple[type[Self], tuple[str, float]]:
        """Let `copy` rebuild the answer. `dataclasses.asdict` copies the fields of a problem that contains one."""
        return type(self), (str(self), self.amount)


def listed(items: Iterable[str], separator: str = ", ") -> Remaining:
    """Return the answer of a probe that waits until none of the items is left."""
    left = list(items)
    return Remaining(separator.join(left), len(left))


async def until(
    what: str,
    probe: Callable[[], Awaitable[str]],
    *,
    timeout: float,  # noqa: ASYNC109  (a deadline that the error names; asyncio.timeout would lose the last answer)
    every: float = 0.2,
    rest: float = REST,
    attempts: int = 1,
) -> None:
    """Poll until `probe` returns an empty string. At the timeout, raise WaitError with the probe's last result.

    `every` is the first polling interval in seconds. The interval grows to five times that value. After a slow check,
    the pause is longer, so that polling does not slow down a busy host. That pause is the check's duration multiplied
    by the factor `rest`, but at most one minute. `attempts` is the minimum number of checks. Those that the timeout
    leaves no room for follow without a pause.
    """
    took, seen, least, since = 0.0, "", inf, time.monotonic()
    slower = wait_exponential(multiplier=every, min=every, max=5 * every, exp_base=1.3)

    def expired() -> bool:
        return time.monotonic() - since >= timeout

    retrying = AsyncRetrying(
        stop=lambda state: expired() and state.attempt_number >= attempts,
        wait=lambda state: 0 if expired() else max(slower(state), min(rest * took, RESTED)),
        retry=retry_if_result(bool),
    )

    async def timed_probe() -> str:
        nonlocal took, seen, least, since
        began = time.monotonic()
        seen = await probe()
        took = time.monotonic() - began
        if isinstance(seen, Remaining) and seen.amount < least:
            if least < inf:
                since = time.monotonic()
                restart()
            least = seen.amount
        return seen

    try:
        with waiting_for(what, lambda: seen, timeout=timeout) as restart:
            await retrying(timed_probe)
    except RetryError as error:
        raise WaitError(what, timeout, str(error.last_attempt.result())) from None
