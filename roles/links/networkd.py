"""Configure links with systemd-networkd, using one .network file per device."""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, ClassVar

from meshctl.errors import RefusedError
from meshctl.host.base import File, Files, Host, Result, text
from meshctl.services.network.networkd import reload
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.units import units
from meshctl.services.templates import environment
from meshctl.topology import Node

from .parse import Link, nics_awaiting_reload, words
from .renderer import Change, ProgramState, Renderer
from .wanted import Device, options

UNIT = "systemd-networkd.service"
DIRECTORY = "/etc/systemd/network"
PREFIX = "05-meshctl-"
"""The prefix of meshctl's files. It sorts before `10-netplan-…`, and networkd uses the first matching file."""
DROP_IN = "50-meshctl-links.conf"
"""The file that adds meshctl's settings to one of the owner's .network files."""

PATTERNS = (f"{DIRECTORY}/{PREFIX}*.network", f"{DIRECTORY}/{PREFIX}*.netdev", f"{DIRECTORY}/*.network.d/{DROP_IN}")

# $0 is the directory and $1 is the prefix of meshctl's files.
_TIMES = 'stat -c "%.9Z %n" "$0/$1"*.network /run/systemd/netif/links/* 2>/dev/null; :'
_ALL = 'for f in /etc/systemd/network/*.network /run/systemd/network/*.network; do [ -e "$f" ] && echo "$f"; done; :'
START = "systemctl enable --now systemd-networkd.service && systemctl disable systemd-networkd-wait-online.service"

_TEMPLATES = environment(__package__)


class Networkd(Renderer):
    """The renderer that configures links with systemd-networkd.

    It is the default, because systemd-networkd is the only supported program that leaves unchanged devices alone when
    it reloads.
    """

    name: ClassVar[str] = "networkd"
    program: ClassVar[str] = "systemd-networkd"

    def files(self, node: Node, devices: Sequence[Device]) -> Files:
        """Return a .network file for each device and a .netdev file for each virtual device."""
        primaries = {device.primary for device in devices}
        kinds = {device.name: device.kind for device in devices}
        files: dict[str, File] = {}
        for device in devices:
            master = f"{kinds[device.master].capitalize()}={device.master}" if device.master else ""
            if device.origin:
                if not device.bare:
                    drop_in = f"{DIRECTORY}/{device.origin.name}.d/{DROP_IN}"
                    files[drop_in] = _render("addition.conf.j2", device=device, master=master)
                continue
            primary = device.name in primaries
            files[path(device.name)] = _render("device.network.j2", device=device, master=master, primary=primary)
            if device.virtual:
                netdev = path(device.name).replace(".network", ".netdev")
                files[netdev] = _render("device.netdev.j2", device=device, options=dict(options(device)))
        return files

    async def look(self, node: Node, host: Host, links: Mapping[str, Link]) -> ProgramState:
        """Return the state of systemd-networkd.

        Raises RefusedError if systemd-networkd is stopped and starting it would activate .network files that meshctl
        did not write.
        """
        found, all_files, times = await asyncio.gather(
            units(host, UNIT, files=False),
            host.query(["sh", "-c", _ALL]),
            host.query(["sh", "-c", _TIMES, DIRECTORY, PREFIX]),
        )
        running = found[UNIT].state in {"active", "activating", "reloading"}
        foreign = [file for file in words(all_files.stdout) if not file.startswith(f"{DIRECTORY}/{PREFIX}")]
        if foreign and not running:
            raise RefusedError(
                host.name,
                f"systemd-networkd is not running, and starting it would put {', '.join(foreign)} into effect",
                advice="Start systemd-networkd yourself, or remove these files; "
                f"{node.management_nic} must stay reachable.",
            )
        return ProgramState(running, not found[UNIT].disabled, _unread(host, times, links))

    async def late(self, node: Node, host: Host, links: Mapping[str, Link]) -> Sequence[str]:
        """Return the devices whose .network file is newer than systemd-networkd's state file for the device."""
        del node
        return _unread(host, await host.query(["sh", "-c", _TIMES, DIRECTORY, PREFIX]), links)

    async def enable(self, host: Host) -> None:
        """Enable systemd-networkd so that it starts at boot. The service is already running."""
        await host.run(["systemctl", "enable", UNIT], reason="systemd-networkd would not start at boot")

    async def activate(self, host: Host, change: Change) -> None:
        """Apply the configuration with systemd-networkd.

        The service is reloaded if files have changed. A device is reconfigured if its file is unchanged but its state
        in the kernel differs from that file.
        """
        if not change.sight.ready:
            await host.run(["sh", "-c", START], reason="systemd-networkd is not running yet")
            return
        if change.written or change.stale or change.sight.late:
            await reload(host, reason="systemd-networkd has not read its files yet")
        only_kernel = [d for d in change.drift if path(d) not in change.written and d not in change.sight.late]
        if only_kernel:
            reason = "; ".join(change.drift[device] for device in only_kernel)
            await host.run(["networkctl", "reconfigure", *only_kernel], reason=reason)


def path(device: str) -> str:
    """Return the path of a device's .network file."""
    return f"{DIRECTORY}/{PREFIX}{device}.network"


def _unread(host: Host, times: Result, links: Mapping[str, Link]) -> list[str]:
    indexes = {name: link.index for name, link in links.items()}
    return parse_output(host.name, times.argv, partial(nics_awaiting_reload, indexes=indexes), times.stdout)


def _render(template: str, **values: Any) -> File:
    return text(_TEMPLATES.get_template(template).render(**values))
