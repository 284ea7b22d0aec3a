"""Explain the wait for a new container whose root disk is smaller than the volume of its image.

On a pool of block devices, Incus unpacks an image once into a volume of the pool's default size. It clones that volume
for each container, and then shrinks the clone's file system (CreateVolumeFromCopy in driver_ceph_volumes.go).
"""

from collections.abc import Mapping
from typing import Any

from meshctl.agent.instances.capacity import limit_in_bytes
from meshctl.host.base import Host
from meshctl.services.incus import deleted_settings

DEFAULT_SIZE = "10GiB"
"""The size that Incus gives a volume on a pool of block devices by default."""
_BLOCK_DRIVERS = frozenset({"ceph", "lvm"})


async def describe_shrinking(host: Host, devices: Mapping[str, Any]) -> str:
    """Describe the shrinking that a new container with these devices waits for, or return "" if there is none."""
    roots = (one for one in devices.values() if one.get("type") == "disk" and one.get("path") == "/")
    root: Mapping[str, str] = next(roots, {})
    if not (root.get("size") and root.get("pool")):
        return ""
    pool = await deleted_settings.find(host, f"/1.0/storage-pools/{root['pool']}")
    if pool is None or pool["driver"] not in _BLOCK_DRIVERS:
        return ""
    default = (pool["config"] or {}).get("volume.size") or DEFAULT_SIZE
    if limit_in_bytes(root["size"], 0) >= limit_in_bytes(default, 0):
        return ""
    return f"Incus shrinks the image's file system from {default} to {root['size']}, which can take minutes"
