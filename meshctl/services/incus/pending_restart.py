"""Record on a host that Incus must restart to use OVN again, so that an interrupted run can be resumed."""

from meshctl.host.base import Host
from meshctl.services.systemd.units import unread

UNIT = "incus.service"
_MARK = "/run/meshctl-incus-restart"


async def request(host: Host, reason: str) -> None:
    """Record that the Incus that is running now is outdated."""
    await host.run(["touch", _MARK], reason=reason)


async def is_requested(host: Host) -> bool:
    """Return whether Incus has started before the last request."""
    return bool(await unread(host, UNIT, _MARK))
