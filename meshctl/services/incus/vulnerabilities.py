"""Decide whether a version of Incus is safe for tenants. docs/reference/versions.md lists the vulnerabilities."""

import re

from meshctl.topology import Topology
from meshctl.topology.risks import UNPATCHED_INCUS

_LAST_UNPATCHED = (6, 0, 4)


def exposes_hosts(topology: Topology, version: str) -> bool:
    """Return whether a tenant can become root through this version, although the topology does not accept that."""
    numbers = tuple(int(number) for number in re.findall(r"\d+", version))
    return numbers <= _LAST_UNPATCHED and UNPATCHED_INCUS not in topology.accept


def tenant_advice(topology: Topology) -> str:
    """Return the two ways to have tenants on a cluster whose Incus is vulnerable."""
    return (
        f"On Debian 13, run `meshctl upgrade {topology.source} --backports` to get Incus 7.0. If you would trust every "
        f"tenant with root, add `{UNPATCHED_INCUS}` to the list `accept` in {topology.source} instead."
    )
