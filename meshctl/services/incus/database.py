"""Run the statements of `meshctl/agent/database.py` on the global database of Incus."""

import json
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any

from tenacity import AsyncRetrying, retry_if_exception, stop_after_delay, wait_random_exponential

from meshctl.agent import database
from meshctl.agent.instances.inventory import Inventory, inventory
from meshctl.errors import CommandError
from meshctl.host.base import Host, Result
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parse_output

_SHOWN = ("incus", "query", "-X", "POST", "/internal/sql")


def _text(statements: Sequence[str]) -> str:
    return "; ".join(database.with_checks(statements)).replace("\n", " ")


def _command(statements: Sequence[str]) -> list[str]:
    return [*_SHOWN[:-1], "-d", json.dumps({"database": "global", "query": _text(statements)}), _SHOWN[-1]]


async def _send(host: Host, command: Callable[[], Awaitable[Result]]) -> str:
    """Repeat a command while the database is busy, and return its output."""
    while_busy = AsyncRetrying(
        retry=retry_if_exception(lambda error: isinstance(error, CommandError) and database.is_busy(error.stderr)),
        stop=stop_after_delay(int(host.patience(database.LOCKED))),
        wait=wait_random_exponential(0.1, max=2),
        reraise=True,
    )
    try:
        result: Result = await while_busy(command)
    except CommandError as error:
        if (text := database.explained(error.stderr.strip())) == error.stderr.strip():
            raise
        raise CommandError(host.name, _SHOWN, error.status, text, advice="Install a newer meshctl.") from error
    return result.stdout


async def read_inventory(host: Host) -> Inventory:
    """Read all members and instances. Raises CommandError, CommandTimeout, ParseError."""
    output = await _send(host, partial(host.query, _command(database.INVENTORY), timeout=incusapi.READ))
    return parse_output(host.name, _SHOWN, lambda text: inventory(_rows(text)), output)


async def select(host: Host, statement: str, seconds: float = incusapi.READ) -> list[Any]:
    """Return the rows of one statement. Raises CommandError, CommandTimeout, ParseError."""
    output = await _send(host, partial(host.query, _command([statement]), timeout=seconds))
    return parse_output(host.name, _SHOWN, _rows, output)[0]


def _rows(output: str) -> list[list[Any]]:
    return [one["rows"] or [] for one in json.loads(output)["Results"]]


async def execute(host: Host, *statements: str, reason: str) -> None:
    """Run statements that change the database, one after the other."""
    await _send(host, partial(host.run, _command(statements), reason=reason, timeout=incusapi.CHANGE))


async def execute_secretly(host: Host, *statements: str, reason: str) -> None:
    """Run statements that may contain secrets, through standard input."""
    argv = ["incus", "admin", "sql", "global", "-"]
    await _send(host, partial(host.run, argv, stdin=_text(statements).encode(), reason=reason))
