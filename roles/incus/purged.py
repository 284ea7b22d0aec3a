"""Recognise and clean a host whose Incus has lost its directory, as after `apt-get purge incus-base`.

Debian's package deletes /var/lib/incus apart from the mount points, but stops neither the daemon nor the instances.
The cluster therefore still lists the host as an online member.
"""

import re
from collections.abc import Iterable

from meshctl.agent import mount_table
from meshctl.agent.instances import mobility
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import ask_if_reachable
from meshctl.host.base import Host
from meshctl.services.systemd import agent
from meshctl.services.systemd.units import units
from meshctl.topology import Topology

_HOME = "/var/lib/incus"
_SERVICE, _SOCKET = "incus.service", "incus.socket"
IS_PURGED = ("test", "!", "-e", f"{_HOME}/cluster.crt", "-a", "!", "-e", f"{_HOME}/database/local.db")

# The stop is queued first, so that systemd does not start the killed daemon again. A unit whose file is missing cannot
# be named once it has stopped, so the caller checks the result instead of the exit status.
_STOP = f"""systemctl stop --no-block {_SOCKET} {_SERVICE}
systemctl kill --kill-whom=main --signal=KILL {_SERVICE}
systemctl stop {_SOCKET} {_SERVICE}
systemctl reset-failed {_SOCKET} {_SERVICE}"""
# The depth ends at the mount points of volumes, so nothing inside a volume or a mounted pool is touched.
_DELETE_MOUNT_POINTS = 'mountpoint -q "$1" || find "$1" -xdev -maxdepth 2 -depth -type d -empty -delete'
_VOLUME = re.compile(rf"{_HOME}/storage-pools/[^/]+/(?:containers|virtual-machines)/([^/]+)")
_RELEASE = 300.0
"""The seconds in which the agent must have killed the instances and closed their disks."""


def advice(topology: Topology, name: str) -> str:
    """Return the way back for a host that the cluster lists as a member although it has lost its Incus database."""
    return (
        f"Run `meshctl replace {topology.source} {name}`. It restarts the host's instances on the other hosts, and "
        "joins the host again. Instances and volumes on its local pools are lost, so if "
        f"{_HOME} is only unmounted, mount it instead."
    )


async def is_purged(host: Host) -> bool:
    """Return whether a host is reachable, and has neither a cluster's certificate nor a database of Incus."""
    found = await ask_if_reachable(host, IS_PURGED)
    return found is not None and found.ok


async def has_orphaned_daemon(host: Host) -> bool:
    """Return whether Incus or its socket has outlived the deletion of its directory."""
    return await is_purged(host) and bool(await _running_units(host))


async def _running_units(host: Host) -> str:
    seen = await units(host, _SERVICE, _SOCKET, files=False)
    return ", ".join(
        f"{name} is {unit.state}" for name, unit in seen.items() if unit.state not in {"inactive", "failed"}
    )


async def stop_orphaned_daemon(host: Host) -> None:
    """Kill the daemon, so that the other members see it as offline."""
    await host.run(["sh", "-c", _STOP], reason="Incus still runs, although its database was deleted", ok=None)
    await host.until("the end of Incus", lambda: _running_units(host), timeout=30)


def mounted_instances(mounts: str, found: Inventory, member: str) -> list[Instance]:
    """Return the member's instances on Ceph whose root volume is in `mounts`, the content of /proc/mounts."""
    places = (_VOLUME.fullmatch(row[1]) for row in mount_table.rows(mounts))
    directories = {place[1] for place in places if place}
    return [one for one in found.on(member) if one.directory in directories and mobility.is_on_ceph(one, found)]


async def orphaned_instances(host: Host, found: Inventory) -> list[Instance]:
    """Return the instances on Ceph that still have their disks open on a host that is no longer a working member."""
    mounts = await ask_if_reachable(host, ["cat", "--", "/proc/mounts"])
    return mounted_instances(mounts.stdout, found, host.name) if mounts else []


async def kill_instances(host: Host, cluster: Cluster) -> None:
    """Kill the host's instances on Ceph, and close their disks.

    This must precede the fence, so that the kernel can still write what the containers have not synced. A failure only
    becomes a note, because the fence protects the disks, and it is not lifted while one of them is open.
    """
    argv, reason = agent.command(cluster.topology, "release"), "these instances will start on other hosts"
    result = await agent.call(host, argv, reason=reason, seconds=_RELEASE, ok=(0, 1))
    if not result.ok:
        cluster.note(f"{host.name}: {' / '.join(result.stderr.splitlines()[-3:])}")


async def delete_mount_points(host: Host, pools: Iterable[str]) -> None:
    """Delete the empty directories of pools on a host that is about to join. Incus refuses to join while they exist."""
    for pool in pools:
        directory = f"{_HOME}/storage-pools/{pool}"
        if (await host.query(["test", "-d", directory], ok=(0, 1))).ok:
            reason = f"an earlier Incus has left the mount points of the pool {pool}"
            await host.run(["sh", "-c", _DELETE_MOUNT_POINTS, "sh", directory], reason=reason)
