"""Read the speeds that a host's NICs have negotiated."""

from collections.abc import Sequence

from meshctl.host.base import Host

_MBIT = 10**6 / 8


async def nic_rates(host: Host, nics: Sequence[str]) -> list[float]:
    """Return the speeds in bytes per second. NICs without a link report -1, and are left out."""
    if not nics:
        return []
    paths = [f"/sys/class/net/{nic}/speed" for nic in dict.fromkeys(nics)]
    speeds = (await host.query(["cat", "--", *paths], ok=None)).stdout.split()
    return [int(speed) * _MBIT for speed in speeds if speed.isdigit() and int(speed)]
