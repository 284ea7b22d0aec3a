"""Incus' shared database, for what its API does not offer: the instances of offline members, and marks on instances."""

import json
from collections.abc import Sequence
from typing import Any

from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.instances.inventory import STATEMENTS, Inventory, inventory
from meshctl.services.parsing import parse_output


def _command(statements: Sequence[str]) -> list[str]:
    body = json.dumps({"database": "global", "query": "; ".join(statements).replace("\n", " ")})
    return ["incus", "query", "-X", "POST", "-d", body, "/internal/sql"]


async def read_inventory(host: Host) -> Inventory:
    """Read all members and instances. Raises CommandError, CommandTimeout, ParseError."""
    told = await host.query(_command(STATEMENTS), timeout=incusapi.READ)
    return parse_output(host.name, ["incus", "query", "-X", "POST", "/internal/sql"], _inventory, told.stdout)


def _inventory(output: str) -> Inventory:
    results: list[Any] = json.loads(output)["Results"]
    return inventory([one["rows"] or [] for one in results])


async def execute(host: Host, *statements: str, reason: str) -> None:
    """Run statements that change the database, one after the other."""
    await host.run(_command(statements), reason=reason, timeout=incusapi.CHANGE)
