"""Tell an overloaded host from a broken one, with the kernel's pressure stall information."""

import asyncio
import re
from collections.abc import Mapping

from meshctl.errors import HostError
from meshctl.host.base import Host

PRESSURE = "/proc/pressure/cpu"
"""The file with the share of time in which tasks waited for a CPU. The load average also counts waits for Ceph."""
ADVICE = "Reduce the load, or raise `timeouts.slow` in the topology."

_OVERLOADED = 90
"""The percentage of the last ten seconds from which a host counts as overloaded."""


def is_overloaded(pressure: str) -> bool:
    """Return whether the content of `PRESSURE` shows an overload."""
    found = re.match(r"some avg10=(\d+)", pressure)
    return found is not None and int(found[1]) >= _OVERLOADED


async def overload(hosts: Mapping[str, Host]) -> str:
    """Return two sentences that name the overloaded hosts and the way out, or "" if there are none."""
    answers = await asyncio.gather(*map(_read_pressure, hosts.values()))
    names = ", ".join(name for name, answer in zip(hosts, answers, strict=True) if is_overloaded(answer))
    return names and f"These hosts are slow, because their CPUs are overloaded: {names}. {ADVICE}"


async def _read_pressure(host: Host) -> str:
    try:
        return (await host.query(["cat", "--", PRESSURE], timeout=5, ok=None)).stdout
    except HostError:  # The error that the caller wants to explain covers this host.
        return ""
