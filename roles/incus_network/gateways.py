"""Restart Incus on hosts that OVN does not list as gateway chassis, so that Incus registers those hosts again.

A gateway chassis is a host that can connect the overlay network to the uplink. Instances keep running during the
restart.

A host can be missing from the list after it has joined the cluster or returned from maintenance. A bug in Incus 6.0.4
is another cause: the member that evacuates a failed host (`cluster.healing_threshold`) removes its own chassis rather
than the chassis of the failed host.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress

from meshctl.errors import WaitError
from meshctl.host.base import RUN_TIMEOUT, Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import daemon, member_duties
from meshctl.services.parsing import parse_output
from meshctl.services.together import together
from meshctl.topology import Topology

from . import checks, nb

ROLE_TIMEOUT = 15.0
"""Seconds to wait for members to apply a changed role, which they learn from the next heartbeat."""


async def missing_members(topology: Topology, host: Host) -> list[str]:
    """Return the online members that are not gateway chassis. Evacuated members are expected to be missing.

    A member that still needs the gateway role is returned in any state.

    If OVN does not answer, the list is empty, and the health check of the `ovn` role reports the failure. Raises
    ParseError for unexpected output.
    """
    missing = await _missing_chassis(topology, host)
    if not missing:
        return []
    members = await incusapi.read(host, incusapi.MEMBERS, incusapi.members)
    holders = {name for name, member in members.items() if member_duties.CHASSIS in member.roles}
    # A former witness may be listed as offline, because Incus has just restarted there to use the new uplink.
    due = {name for name, member in members.items() if member.status == "Online" or (holders and name not in holders)}
    return sorted(missing & due)


async def _missing_chassis(topology: Topology, host: Host) -> frozenset[str]:
    result = await host.query(nb.routers_command(host, topology), ok=None)
    if not result.ok:
        return frozenset()
    return checks.missing_gateways(topology, parse_output(host.name, result.argv, nb.routers, result.stdout))


async def restart_members(
    topology: Topology,
    hosts: Mapping[str, Host],
    names: Iterable[str],
    timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
) -> None:
    """Correct the members' gateway roles, and restart Incus on the named hosts if that does not register them."""
    pending = list(names)
    if not pending:
        return
    host = hosts[pending[0]]

    async def unregistered() -> str:
        pending[:] = sorted((await _missing_chassis(topology, host)).intersection(pending))
        return ", ".join(pending)

    if await member_duties.assign_gateway_roles(topology, host, extend=True):
        with suppress(WaitError):
            await host.until("the overlay's gateways", unregistered, timeout=ROLE_TIMEOUT)

    async def restart(name: str) -> None:
        reason = f"{name} is online but is not a gateway of the network {topology.incus.network!r}"
        if topology.node(name).witness:
            reason = f"the witness {name} is still a gateway"
        await daemon.restart(hosts[name], reason=reason, seconds=timeout)

    await together(*(restart(name) for name in pending))
