"""The unit of the healing agent, and the versions of that agent which must not run beside this one."""

from meshctl.host.base import Host
from meshctl.services.systemd.resident import unit_file

UNIT = "meshctl-healing.service"


async def lacks_lease(host: Host) -> bool:
    """Return whether the host has a healing agent that takes over instances without the lease.

    Such an agent and a current one could give one instance to two hosts. The lease came with release 0.4.0, as did the
    unit's watchdog, which tells the two apart.
    """
    unit = await host.read(unit_file(UNIT))
    return bool(unit and "\nWatchdogSec=" not in unit)
