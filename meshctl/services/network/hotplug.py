"""Let ifupdown configure a NIC again when it reappears, as a USB adapter does after a reset."""

from collections.abc import Collection

from meshctl.host.base import Host

STATE = "/run/network/ifstate"

_START = 'for nic; do systemctl start --no-block "ifup@$(systemd-escape -- "$nic").service" || exit; done'


async def track_removal(host: Host, nics: Collection[str]) -> None:
    """Start ifup@.service for those of the NICs that ifupdown has already configured. This changes no link.

    That unit runs `ifdown` when its NIC disappears. Without it, ifupdown would take the returning NIC for configured.
    udev starts the unit by itself from the next boot on, because the NIC now has `allow-hotplug`.
    """
    configured = {line.partition("=")[0] for line in (await host.read(STATE) or "").splitlines()}
    if tracked := sorted(configured & set(nics)):
        reason = "ifupdown must notice when these NICs disappear"
        await host.run(["sh", "-c", _START, "sh", *tracked], reason=reason)
