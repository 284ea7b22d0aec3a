"""Choose the series of Incus for a generated topology."""

from collections.abc import Sequence

from meshctl.services.apt.incus_series import newest
from meshctl.topology.site import INCUS_SERIES

from .parse import HostFacts


def proposed_series(hosts: Sequence[HostFacts]) -> str:
    """Return the newest series that every host has or can get, or "" if the hosts have none in common."""
    common = set(INCUS_SERIES)
    for host in hosts:
        common &= {host.incus} if host.incus else set(host.installable_incus)
    return newest(common)
