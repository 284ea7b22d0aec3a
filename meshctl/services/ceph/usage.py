"""Query how much data Ceph's pools hold."""

import json

from meshctl.host.base import Host
from meshctl.services.ceph import ask
from meshctl.services.parsing import parser


async def stored(host: Host) -> dict[str, int]:
    """Return the bytes stored in each pool, not counting replicas. Raises CommandError without a quorum."""
    (answer,) = await ask(host, {"prefix": "df"})
    return answer.read(stored_bytes)


@parser
def stored_bytes(output: str) -> dict[str, int]:
    """Return the bytes stored in each pool from the output of `ceph df`."""
    return {str(pool["name"]): int(pool["stats"]["stored"]) for pool in json.loads(output)["pools"]}
