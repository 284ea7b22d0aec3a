"""Request a reboot through Debian's /run/reboot-required, which disappears at the next boot.

Both `meshctl status` and `meshctl reboot --if-needed` read that file.
"""

from collections.abc import Iterable

from meshctl.host.base import Host
from meshctl.topology import Topology

REASONS = "/run/reboot-required.pkgs"
_REQUEST = f'echo "*** System restart required ***" >/run/reboot-required && printf "%s\\n" "$@" >>{REASONS}'


def command(topology: Topology) -> str:
    """Return the words with which a message names the command for the requested reboots."""
    return f"`meshctl reboot {topology.source} --if-needed`" if len(topology.nodes) > 1 else "`reboot` on the host"


async def reasons(host: Host) -> list[str]:
    """Return the packages and topology keys for which a host needs a reboot."""
    return (await host.read(REASONS) or "").split()


async def request(host: Host, keys: Iterable[str]) -> None:
    """Mark a host as needing a reboot for these topology keys."""
    recorded = await reasons(host)
    if missing := [key for key in keys if key not in recorded]:
        await host.run(["sh", "-c", _REQUEST, "sh", *missing], reason="the changed Ceph settings need a reboot")
