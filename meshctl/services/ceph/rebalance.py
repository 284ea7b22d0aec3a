"""Estimate how much data Ceph copies after a change of placement, and how long the copying takes."""

from dataclasses import dataclass

from meshctl.agent.sizes import format_size
from meshctl.host.base import Host
from meshctl.services.network.speeds import nic_rates
from meshctl.topology import Node

_MB = 10**6
_RATES = {"hdd": 75 * _MB}
_FASTER = 600 * _MB
"""The recovery rate of an OSD that is not on a hard disk, in bytes per second.

This rate and the rate for hard disks are half of the disk speed that Ceph assumes
(`osd_mclock_max_sequential_bandwidth_ssd` and `_hdd`). The mClock profile `balanced` assigns that half to recovery.
"""

_LINK_SHARE = 0.7
"""The fraction of a link's bandwidth that is left for recovery after headers and client traffic."""


@dataclass(frozen=True, slots=True)
class Receivers:
    """The OSDs that receive data during a rebalance: the device class of each, and the number of their hosts."""

    classes: tuple[str, ...]
    hosts: int
    link: float = 0
    """The bandwidth of a cable in bytes per second, or 0 if it is unknown."""

    @property
    def rate(self) -> float:
        """The combined rate at which the OSDs can receive data, in bytes per second."""
        disks = sum(_RATES.get(one, _FASTER) for one in self.classes) or _RATES["hdd"]
        return min(disks, self.hosts * self.link * _LINK_SHARE) if self.link and self.hosts else disks


def describe_estimate(size: int, to: Receivers) -> str:
    """Describe the amount of data to copy and the estimated duration.

    >>> describe_estimate(300 << 30, Receivers(("hdd", "hdd", "hdd"), 3))
    'up to 300 GiB to copy, about 24 min'
    """
    return f"up to {format_size(size)} to copy, about {max(1, round(size / to.rate / 60))} min"


async def link_rate(node: Node, host: Host) -> float:
    """Return the speed of a host's slowest cable in bytes per second, or 0 if no NIC reports a speed."""
    return min(await nic_rates(host, [port.nic for port in node.ports]), default=0)
