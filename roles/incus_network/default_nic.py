"""Connect the default profile to the default network."""

from collections.abc import Mapping
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import creation

NAME = "eth0"


async def converge(host: Host, cluster: Cluster, devices: Mapping[str, Mapping[str, str]]) -> None:
    """Add the profile's NIC, or follow an edit of the default network. A NIC that the owner configured is kept."""
    topology, present = cluster.topology, devices.get(NAME, {})
    device = {"type": "nic", "name": NAME, "network": topology.default_network}
    profile = topology.incus.profiles.get("default")
    if present == device or (present and profile and NAME in profile.devices):
        return  # The incus_projects role applies `incus.profiles`.
    if present.get("network") in {old.default_network for old in cluster.earlier} - {topology.default_network}:
        await _keep_instances(host, present)
        argv = ["incus", "profile", "device", "set", "default", NAME, f"network={topology.default_network}"]
        await host.run(argv, reason=f"new instances would still use {present['network']}")
    elif differs := await creation.ensure_device(host, NAME, device):
        cluster.note(f"the default profile of Incus keeps its existing {NAME} ({differs})")


async def _keep_instances(host: Host, nic: Mapping[str, str]) -> None:
    """Copy the profile's NIC into the instances that inherit it, so that they keep their network and addresses."""

    def inherits(instance: Any) -> bool:
        return NAME not in (instance["devices"] or {}) and instance["expanded_devices"].get(NAME) == nic

    for path in await incusapi.read(host, incusapi.DEFAULT_PROFILE, lambda entry: list(entry["used_by"] or ())):
        if "/snapshots/" not in path and await incusapi.read(host, path, inherits):
            reason = f"{path.rpartition('/')[2]} stays on the network {nic['network']}"
            await incusapi.change(host, "PATCH", path, {"devices": {NAME: nic}}, reason=reason)
