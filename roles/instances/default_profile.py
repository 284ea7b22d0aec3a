"""Add settings to the default profile of the project `default`."""

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import BOOT_PRIORITY

_SECONDS = 600.0
"""The timeout in seconds for changing a profile. It is long because Incus updates every instance with that profile."""


async def set_key(host: Host, cluster: Cluster, setting: str, *, reason: str) -> None:
    """Add a `setting` of the form KEY=VALUE that changes no running instance."""
    try:
        await host.run(["incus", "profile", "set", "default", setting], reason=reason, timeout=_SECONDS)
    except CommandError as error:
        # Incus reports this if an instance is busy or broken. That is harmless, because the key changes no instance.
        if "profile change still saved" not in error.stderr:
            raise
        cluster.note(f"{setting} was set in the default profile, but Incus reported: {error.stderr.strip()}")


async def ensure_boot_priority(host: Host, cluster: Cluster) -> None:
    """Give the instances without a priority the priority 0, so that a host starts them after those with a higher one.

    Incus 7 starts the instances without a priority first, and so before a router or the virtual machine of an OSD.
    Incus 6.0.4 treats both alike. It gets the key too, so that the order already holds at the boot after an upgrade.
    """
    if BOOT_PRIORITY not in await incusapi.read(host, incusapi.DEFAULT_PROFILE, incusapi.config):
        reason = "Incus 7 would start instances without a priority before all others"
        await set_key(host, cluster, f"{BOOT_PRIORITY}=0", reason=reason)
