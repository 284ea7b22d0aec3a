"""Restart Incus after its certificate for OVN has changed.

Incus creates its client for the northbound database only once (`NewNB` in ovn_nb.go), and reconnects with the
certificate and the CA that it had then. Once those are invalid, the next lost connection makes every start of an
instance on an OVN network hang.
"""

from collections.abc import Mapping

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import RESTORE_TIMEOUT
from meshctl.contract.membership import despite_errors
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import daemon, pending_restart

from .wanted import PREFIX

_KEYS = (f"{PREFIX}ca_cert", f"{PREFIX}client_cert")


async def outdated_members(cluster: Cluster) -> list[str]:
    """Return the hosts whose Incus must restart, because of its certificate or a new database of Open vSwitch."""
    found = await cluster.each(lambda _node, host: pending_restart.is_requested(host))
    return [name for name, requested in found.items() if requested]


async def record_change(cluster: Cluster, current: Mapping[str, str], wanted: Mapping[str, str]) -> list[str]:
    """Record on all hosts that the certificate or the CA is about to be replaced. Return the hosts, if it is."""
    if all(current.get(key, "").strip() in {"", wanted[key].strip()} for key in _KEYS):
        return []
    reason = "Incus must restart to use its new certificate for OVN"
    return list(await cluster.each(lambda _node, host: pending_restart.request(host, reason)))


async def restart(host: Host) -> None:
    """Restart Incus, and wait until it is online again. Instances keep running."""

    async def offline() -> str:
        members = await incusapi.read(host, incusapi.MEMBERS, incusapi.members)
        return f"{host.name} is offline" if members[host.name].status == "Offline" else ""

    reason = "Incus sets up its clients for OVN and Open vSwitch only at startup; instances keep running"
    await daemon.restart(host, reason=reason, seconds=RESTORE_TIMEOUT)
    await host.until("Incus", despite_errors(offline), timeout=RESTORE_TIMEOUT)
