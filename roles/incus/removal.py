"""Remove Incus' instances, volumes and database from a host that is a member of this cluster."""

import asyncio
from ipaddress import ip_address
from typing import Any

from meshctl.agent import database
from meshctl.backup.archives.streams import LISTINGS
from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.errors import CommandError, CommandTimeout, HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parse_output, parser
from meshctl.services.systemd.removal import STOPPING, erase, present, stop
from meshctl.topology import Node, Topology, endpoint

from . import adoption, api_service, ceph_wait
from .activity import STATES
from .census import HOME

UNITS = ("incus.socket", "incus-user.socket", "incus-user.service", "incus-startup.service", "incus.service")

# The database's own list of nodes can be read without a quorum, and without Incus.
_READ = (
    "import sqlite3, sys; db = sqlite3.connect(f'file:{sys.argv[1]}?mode=ro', uri=True); "
    "[print(row[0]) for row in db.execute(sys.argv[2])]"
)
MEMBERS = ("python3", "-c", _READ, f"{HOME}/database/local.db", database.RAFT_NODES)
_INSTANCES = (
    *("find", f"{HOME}/containers", f"{HOME}/virtual-machines"),
    *("-mindepth", "1", "-maxdepth", "1", "-printf", r"%f\n"),
)
_RUNNING = ("pgrep", "-af", r"^\[lxc monitor\] /var/lib/incus/|^[^ ]*qemu-system[^ ]* .*/run/incus/")
# The kernel writes a space in a volume's name as \040, and printf decodes \0040.
_UNMOUNT = r"""awk -F '[ ]' '$2 ~ "^/(var/lib|run)/incus/" { print $2 }' /proc/mounts | sort -r | sed 's/\\/\\0/g' |
while IFS= read -r at; do printf '%b\0' "$at" | xargs -0 umount -l; done"""

# Incus deletes these devices when it shuts down, but only with a quorum, which the last members to stop do not have.
# Only a network of type bridge has a directory. The veth pairs connect OVN's uplink to a Linux bridge.
_DELETE_DEVICES = """set -e
for network in "$1"/networks/*; do
    name=${network##*/}
    if [ -d "/sys/class/net/$name/bridge" ] && [ "$name" != "$2" ]; then ip link delete dev "$name"; fi
done
for veth in /sys/class/net/incusovn*a; do
    if [ -e "$veth" ]; then ip link delete dev "${veth##*/}"; fi
done"""

# A daemon whose cluster has no quorum waits for one until systemd's own deadline of ten minutes.
_STOP = """stop() { timeout $((20 * ${MESHCTL_SLOW:-1})) systemctl stop -- "$@"; }
stop "$@" || { systemctl kill --signal=KILL -- "$@"; stop "$@"; }; systemctl reset-failed -- "$@" || :"""

SHUTDOWN = 90.0
"""Seconds to wait for instances to shut down cleanly."""


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the Incus data that removal would delete.

    Raises RefusedError if the host's cluster has other members than those of the topology and lost hosts, or if the
    host has data from its time as a standalone server.
    """
    if not await _is_member(host, cluster):
        return []
    await adoption.refuse_removal(host)
    found = (await host.query(_INSTANCES, ok=(0, 1))).stdout.split()
    return [*(f"instance {name}" for name in found), f"{node.name}'s membership in Incus, images and local volumes"]


async def stop_instances(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the host's instances while Incus has a quorum, without which it cannot release their disks and NICs."""
    if not await _is_member(host, cluster) or not (await host.query(_RUNNING, ok=(0, 1))).stdout:
        return
    try:
        running = await incusapi.read(host, STATES, lambda instances: _running_on(node, instances))
    except (CommandError, CommandTimeout):
        cluster.note(f"{node.name}: Incus does not answer, so its instances may leave devices until the host reboots")
        return
    await asyncio.gather(*(_stop_instance(host, project, name) for project, name in running))


def _running_on(node: Node, instances: Any) -> list[tuple[str, str]]:
    """Return the project and name of each instance on the host that is not stopped."""
    here = [one for one in instances if one["location"] == node.name]
    return [(one["project"], one["name"]) for one in here if one["status"] != "Stopped"]


async def _stop_instance(host: Host, project: str, name: str) -> None:
    """Shut an instance down, or else kill it. `remove` reports an instance that survives both."""
    argv, reason = ["incus", "stop", f"--project={project}", name], "the cluster is being destroyed"
    if not (await host.run([*argv, f"--timeout={SHUTDOWN:g}"], reason=reason, timeout=SHUTDOWN + 30, ok=None)).ok:
        await host.run([*argv, "--force"], reason=reason, ok=None)


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Shut instances down, stop Incus, and remove its data. Raises HostError when instances keep running."""
    reason = "the cluster is being destroyed"
    await stop(host, ceph_wait.UNIT, api_service.UNIT, reason=reason)  # even if Incus was already removed
    if not await _is_member(host, cluster):
        return
    if (await host.query(_RUNNING, ok=(0, 1))).stdout:
        # Without a quorum Incus cannot list the instances to stop. The check below finds any that keep running.
        argv = ["incus", "admin", "shutdown", f"--timeout={SHUTDOWN:g}"]
        await host.run(argv, reason=reason, timeout=SHUTDOWN + 10, ok=None)
    if (await host.query(["systemctl", "is-active", *UNITS], ok=None)).stdout.split() != ["inactive"] * len(UNITS):
        await host.run(["sh", "-c", _STOP, "sh", *UNITS], reason=reason, timeout=STOPPING)
    if running := (await host.query(_RUNNING, ok=(0, 1))).stdout:
        raise HostError(
            host.name,
            f"instances are still running, although Incus was stopped: {running.splitlines()[0]}",
            advice="Reboot the host, then run the same command again. The instances do not start without Incus.",
        )
    await host.run(["sh", "-c", _UNMOUNT], reason=reason)
    await host.run(["sh", "-c", _DELETE_DEVICES, "sh", HOME, node.management_device], reason=reason)
    # The certificate that identifies the cluster is removed last, so that a killed run can be repeated.
    inside = [path for path in await present(host, f"{HOME}/*", f"{HOME}/.[!.]*") if not path.endswith("/cluster.crt")]
    last = [path for path in inside if path == f"{HOME}/database"]
    logs = await present(host, "/var/log/incus/*")
    await erase(host, *(path for path in inside if path not in last), *logs, "/run/incus", LISTINGS, reason=reason)
    await erase(host, *last, reason=reason)
    await erase(host, f"{HOME}/cluster.crt", reason=reason)  # the directories belong to the package


async def _is_member(host: Host, cluster: Cluster) -> bool:
    """Return whether the host is a full or partial member of this cluster. A standalone Incus does not count."""
    if not await present(host, f"{HOME}/cluster.crt"):
        return False
    if not await present(host, f"{HOME}/database/local.db"):
        return True  # a removal that was interrupted
    topology, result = cluster.topology, await host.query(MEMBERS)
    listed = {endpoint(address, topology.incus.port) for address in topology.loopback_addresses}
    others = sorted(parse_output(host.name, MEMBERS, members, result.stdout) - listed)
    if foreign := [member for member in others if not await _is_lost(host, member, topology)]:
        raise RefusedError(
            host.name,
            f"is in an Incus cluster with {', '.join(foreign)}, which the topology does not list",
            advice="If these members belong to this cluster, put them back into the topology. If "
            f"{host.name} belongs to a different cluster, remove it from that cluster first.",
        )
    return True


async def _is_lost(host: Host, member: str, topology: Topology) -> bool:
    """Return whether a member has an address from the topology's loopback prefix, and does not respond to pings."""
    try:
        address = ip_address(member.rpartition(":")[0].strip("[]"))
    except ValueError:
        return False  # meshctl never gives a member a DNS name as its address
    ping = ["ping", "-n", "-q", "-c", "2", "-i", "0.2", "-W", "1", str(address)]
    # Without a route, ping exits with 2.
    return address in topology.loopbacks and not (await host.query(ping, ok=(0, 1, 2))).ok


@parser
def members(output: str) -> frozenset[str]:
    """Parse the addresses of the database nodes. Incus stores "" for a node that never joined."""
    return frozenset(line for line in output.split() if line and line not in {"0", "1"})


REMOVAL = Removal(
    uses=frozenset({"ovn", "ceph_osd"}),  # without its networks and volumes, Incus hangs while it stops instances
    holdings=holdings,
    stop_users=stop_instances,
    remove=remove,
)
