"""Find the clients that keep a key in memory. They would hang at their next login after that key is replaced."""

import json
from collections import Counter
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services import ceph, incus
from meshctl.services.parsing import parser
from meshctl.topology import Node

from .state import ADMIN

_SAMPLES, _INTERVAL = 3, 4
_IN_KERNEL = """{ cat /sys/bus/rbd/devices/*/config_info; grep ' ceph ' /proc/mounts; } 2>/dev/null |
    grep -qE "^$1@|[ ,]name=$1[ ,]"
"""


@parser
def sessions(text: str) -> set[tuple[str, int, str]]:
    """Return the entity, the id and the address of each of a monitor's sessions."""
    return {
        (one["entity_name"], one["global_id"], one["socket_addr"]["addr"].rpartition(":")[0].strip("[]"))
        for one in json.loads(text)
    }


async def _sessions_of(node: Node, host: Host) -> set[tuple[str, int, str]]:
    if not node.voter:
        return set()
    (answer,) = await ceph.ask(host, {"prefix": "sessions", "to": ceph.mon_socket(node.name)})
    return answer.read(sessions)


async def _connected(cluster: Cluster, entity: str) -> set[str]:
    """Return the names of the hosts, and the addresses of other machines, that have a lasting session."""
    samples: list[set[tuple[str, int, str]]] = []

    async def sample() -> str:  # A command such as `rbd ls` ends between two samples.
        samples.append({one for found in (await cluster.each(_sessions_of)).values() for one in found})
        return f"{len(samples)} of {_SAMPLES} samples" if len(samples) < _SAMPLES else ""

    await cluster.leader.until("the monitors' sessions", sample, timeout=300, every=_INTERVAL, rest=0)
    seen = Counter(one for found in samples for one in found)
    listings = await cluster.each(lambda _node, host: host.query(["ip", "-br", "address"]))
    names = {word.partition("/")[0]: name for name, result in listings.items() for word in result.stdout.split()}
    return {names.get(address, address) for (user, _, address), count in seen.items() if user == entity and count > 1}


async def _in_kernels(cluster: Cluster, entity: str) -> set[str]:
    argv = ["sh", "-c", _IN_KERNEL, "sh", entity.removeprefix("client.")]
    found = await cluster.each(lambda _node, host: host.query(argv, ok=(0, 1)))
    return {name for name, result in found.items() if result.ok}


async def holders(cluster: Cluster, entity: str) -> set[str]:
    """Return the hosts and the other machines on which a client runs with an entity's key."""
    return await _connected(cluster, entity) | await _in_kernels(cluster, entity)


async def wait_until_unused(cluster: Cluster, entity: str) -> None:
    async def users() -> str:
        found = ", ".join(sorted(await holders(cluster, entity)))
        return found and f"a program or a mount on {found} uses it; give that one a key of its own"

    await cluster.leader.until(f"the last client of {entity} to end", users, timeout=90)


@parser
def direct_disks(instances: Any) -> set[tuple[str, str]]:
    """Return the entity and the instance of each disk that names an image or a directory in Ceph without a pool."""
    return {
        (f"client.{device.get('ceph.user_name', 'admin')}", one["name"])
        for one in instances
        for device in one["expanded_devices"].values()
        if device.get("source", "").startswith(("ceph:", "cephfs:"))
    }


async def refuse_other_users(cluster: Cluster, entity: str) -> None:
    """Raise RefusedError if the owner uses one of meshctl's keys for a client that the rotation cannot move."""
    users = await _connected(cluster, entity) - cluster.hosts.keys()
    disks = await incus.read(cluster.leader, "/1.0/instances?recursion=1&all-projects=true", direct_disks)
    users |= {f"a disk of the instance {name}" for user, name in disks if user == entity}
    if entity == ADMIN:
        users |= {f"the kernel of {name}" for name in await _in_kernels(cluster, entity)}
        pools = await incus.read(cluster.leader, "/1.0/storage-pools?recursion=1", incus.pools)
        on_ceph = {name: pool for name, pool in pools.items() if pool.kind in {"ceph", "cephfs"}}
        users |= {f"the pool {name}" for name, pool in on_ceph.items() if entity_of(pool) == entity}
    if users:
        raise RefusedError(
            cluster.leader.name,
            f"a new key for {entity} would lock out {', '.join(sorted(users))}",
            advice="Give each of these clients a user of its own with `ceph auth get-or-create`, and restart it. "
            "Then run the same command again.",
        )


def entity_of(pool: incus.Resource) -> str:
    return f"client.{pool.config.get(f'{pool.kind}.user.name', 'admin')}"
