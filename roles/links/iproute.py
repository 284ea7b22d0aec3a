"""Apply link changes with iproute2, for network programs that cannot reconfigure a single device."""

from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar

from meshctl.host.base import Host

from .parse import Link
from .renderer import Change, Renderer
from .wanted import Device, options


class BootOnly(Renderer):
    """A renderer whose files take effect only at boot, and which applies changes to a running host with `ip`.

    It avoids `ifdown`, `ifreload` and `rc.inet1 restart`, because they would take devices down, including devices
    outside the mesh.
    """

    forgets: ClassVar[bool] = False

    async def activate(self, host: Host, change: Change) -> None:
        """Run one `ip` command for each difference between the kernel and the configuration."""
        needed = list(commands(change.devices, change.links))
        if any(device.name == change.node.management_trunk for device, _ in needed):
            # This device may reset and take the connection with it, so the host gets all commands at once.
            lines = [" ".join(argv[1:]) for _, argv in needed]
            reason = f"{'; '.join(change.drift.values())} ({'; '.join(lines)})"
            await host.run(["ip", "-batch", "-"], stdin="".join(f"{line}\n" for line in lines).encode(), reason=reason)
            return
        for device, argv in needed:
            await host.run(
                argv,
                reason=change.drift.get(device.name, f"{device.name} differs from its {self.program} configuration"),
            )


def commands(devices: Sequence[Device], links: Mapping[str, Link]) -> Iterator[tuple[Device, list[str]]]:
    """Yield the commands that bring `links` into the wanted state, creating bonds before adding their members."""
    for stage in (create_arguments, _join_arguments, _configure_arguments):
        for device in devices:
            yield from ((device, ["ip", *arguments]) for arguments in stage(device, links.get(device.name)))


def create_arguments(device: Device, link: Link | None = None) -> Iterator[list[str]]:
    """Yield the `ip` arguments that create a virtual device, unless it exists."""
    if link is None and device.virtual:
        settings = [word for pair in options(device) for word in pair]
        on = ["link", device.vlan.under] if device.vlan else []
        yield ["link", "add", *on, "name", device.name, "type", device.kind, *settings]


def _join_arguments(device: Device, link: Link | None) -> Iterator[list[str]]:
    if device.master and (link is None or link.master != device.master):
        if link and link.up and not device.virtual:
            yield ["link", "set", "dev", device.name, "down"]  # The bonding driver rejects members that are up.
        yield ["link", "set", "dev", device.name, "master", device.master]


def _configure_arguments(device: Device, link: Link | None) -> Iterator[list[str]]:
    on = ["dev", device.name]
    if device.primary and link is None:
        yield ["link", "set", *on, "type", device.kind, "primary", device.primary]
    if device.mtu and (link is None or link.mtu != device.mtu):
        yield ["link", "set", *on, "mtu", str(device.mtu)]
    if link is None or not link.up or (device.master and link.master != device.master):
        yield ["link", "set", *on, "up"]
    missing = [a for a in device.addresses if link is None or a not in link.addresses]
    yield from (["address", "replace", str(address), *on] for address in missing)
