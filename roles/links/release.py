"""Delete the network devices and addresses that earlier meshctl runs set up in the kernel."""

from collections.abc import Mapping, Sequence

from meshctl.host.base import Host

from .parse import Holding, Link
from .wanted import Device


async def release(
    host: Host, past: Sequence[Holding], links: Mapping[str, Link], wanted: Sequence[Device], *, reason: str
) -> None:
    """Delete the devices and addresses that are listed in `past` but not in `wanted`.

    Call this before deleting the network configuration files, because they are the only record of the addresses that
    meshctl assigned.
    """
    obsolete = {one.device for one in past if one.made} - {device.name for device in wanted}
    for device in sorted(obsolete & links.keys()):
        await host.run(["ip", "link", "del", "dev", device], reason=reason)
    kept = {(device.name, address) for device in wanted for address in device.addresses}
    for holding in {(one.device, one.addresses): one for one in past}.values():  # Two files may list a device.
        present = links[holding.device].addresses if holding.device in links.keys() - obsolete else frozenset()
        for address in holding.addresses:
            if address in present and (holding.device, address) not in kept:
                await host.run(["ip", "addr", "del", str(address), "dev", holding.device], reason=reason)
