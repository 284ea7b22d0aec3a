"""Create an Incus network, or correct the settings of an existing network."""

from dataclasses import replace

from tenacity import AsyncRetrying, RetryCallState, stop_after_attempt

from meshctl.errors import CommandError, RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import Resource, creation
from meshctl.services.incus.creation import Wanted
from meshctl.topology import Topology

from . import dns

ATTEMPTS = 5
"""The maximum number of attempts to create a network.

A new network gets the status Errored if OVN still has objects with the same network ID from an earlier Incus
installation. Retrying helps, because each attempt uses a new ID.
"""


async def ensure_network(host: Host, topology: Topology, network: Wanted, seen: Resource | None) -> None:
    """Create or update an Incus network.

    Raises RefusedError if the existing network has a different type, or has the status Errored and is in use.
    """
    creation.refuse_other(host, network, seen)
    network = await dns.with_name_servers(host, topology, network, seen)
    if seen is None or not seen.created_on(network.per_member):
        await _create_network(host, network, seen)
        return
    if alike := dns.equivalent_name_servers(network, seen):
        servers = network.config.get(dns.KEY) or seen.config.get(dns.KEY, "")
        network = replace(network, config={**network.config, dns.KEY: servers})
        first = replace(network, config={**network.config, dns.KEY: alike})
        await creation.correct(host, first, seen)
        seen = replace(seen, config={**seen.config, **first.config})
    await creation.correct(host, network, seen)


async def _create_network(host: Host, network: Wanted, seen: Resource | None) -> None:
    """Create the network, and retry if Incus gives it the status Errored (see `ATTEMPTS` for the cause)."""

    async def left_errored(state: RetryCallState) -> bool:
        nonlocal seen
        if not (state.outcome and isinstance(state.outcome.exception(), CommandError)):
            return False
        seen = await creation.find_resource(host, network)
        return seen is not None and seen.status == "Errored"

    async for attempt in AsyncRetrying(stop=stop_after_attempt(ATTEMPTS), retry=left_errored, reraise=True):
        if seen and seen.status == "Errored":
            await _remove(host, seen)
            seen = None
        with attempt:
            await creation.create_resource(host, network, seen)


async def _remove(host: Host, broken: Resource) -> None:
    """Delete a network with the status Errored, which Incus cannot repair. Raise RefusedError if it is in use."""
    users = [path for path in broken.used_by if not path.startswith(incusapi.DEFAULT_PROFILE)]
    if users:
        raise RefusedError(
            host.name,
            f"the Incus network {broken.name} is Errored and in use by {', '.join(users[:5])}",
            advice=f"Detach the listed objects from the network, then run the command again to recreate {broken.name}.",
        )
    reason = f"the network {broken.name} is Errored, which Incus never repairs"
    await incusapi.change(host, "DELETE", f"/1.0/networks/{broken.name}", None, reason=reason)
