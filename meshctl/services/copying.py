"""Wait while Ceph copies data. That may take days, so such a wait ends only when the copying makes no progress."""

import json
from collections.abc import Awaitable, Callable
from math import inf

from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import ask
from meshctl.services.parsing import parser


async def wait(
    host: Host, what: str, probe: Callable[[], Awaitable[str]], *, seconds: float, every: float = 0.2
) -> None:
    """Wait as `Host.until` does. The deadline restarts while fewer objects are left to copy than at the last one."""
    before = inf
    while True:
        try:
            await host.until(what, probe, timeout=seconds, every=every)
        except WaitError:
            left = await answer_or_error(_left(host))
            if isinstance(left, HostError) or not 0 < left < before:
                raise
            before = left
        else:
            return


async def _left(host: Host) -> int:
    (answer,) = await ask(host, {"prefix": "status"})
    return answer.read(objects_to_copy)


@parser
def objects_to_copy(status: str) -> int:
    """Parse `ceph status`: the copies that are missing, and those that are in the wrong place."""
    groups = json.loads(status)["pgmap"]
    return int(groups.get("degraded_objects", 0)) + int(groups.get("misplaced_objects", 0))
