"""Read the state that the healing agent reports."""

import asyncio

from meshctl.agent.healing import states
from meshctl.agent.healing.states import Report
from meshctl.host.base import Host


async def state(host: Host) -> Report:
    """Return the report of the host's agent."""
    text, old = await asyncio.gather(
        host.query(["cat", states.FILE], ok=(0, 1)),
        host.query(["find", states.ALIVE, "!", "-newermt", f"{host.patience(states.OLD)} seconds ago"], ok=(0, 1)),
    )
    return Report.parse(text.stdout, old=bool(old.stdout))
