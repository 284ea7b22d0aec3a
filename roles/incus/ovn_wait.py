"""Delay the join of a host until its Open vSwitch knows the address of OVN.

If the cluster uses OVN, Incus connects to it at the end of a join, and the join fails without that address. The role
does not depend on `ovn`, because a new cluster has no OVN settings yet and can form while OVN starts.
"""

from meshctl.host.base import Host
from meshctl.services import incus as incusapi

from . import parse

TIMEOUT = 180.0
"""Seconds to wait. The role `ovn` sets the address after the host's database servers have joined their clusters."""

_NORTHBOUND = "network.ovn.northbound_connection"
_REMOTE = ("get", "Open_vSwitch", ".", "external_ids:ovn-remote")


async def await_chassis(host: Host, seed: Host) -> None:
    """Wait until the role `ovn` has configured the chassis of `host`, if the cluster of `seed` uses OVN."""
    if _NORTHBOUND not in (await incusapi.read(seed, "/1.0", parse.server)).config:
        return

    async def missing() -> str:
        result = await host.query(["ovs-vsctl", f"--timeout={host.reply_timeout(5)}", *_REMOTE], ok=None)
        return "" if result.ok else result.stderr.strip() or f"ovs-vsctl exited with {result.status}"

    await host.until("the role ovn to configure the chassis", missing, timeout=TIMEOUT)
