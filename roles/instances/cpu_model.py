"""Give virtual machines that can migrate live all features of the CPU, while all hosts have the same one."""

import asyncio
from collections.abc import Mapping
from typing import Any

from meshctl.agent.instances.marks import BOOT_STATE
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import virtualization
from meshctl.services.incus.database import read_inventory

BASELINE, MARK = "instances.vm.cpu.x86_64.baseline", "user.meshctl.cpu"
_GROUP = "/1.0/cluster/groups/default"


def keeps_cpu_type(server: Any) -> bool:
    """Return whether Incus records a machine's CPU at its start, so that a new baseline affects no migration."""
    return int(server["environment"]["server_version"].split(".")[0]) >= 7  # noqa: PLR2004


def changes(config: Mapping[str, str], *, identical: bool) -> dict[str, str]:
    """Return the settings to change. A baseline that the owner has set or deleted stays so."""
    if identical:
        return {} if MARK in config or BASELINE in config else {BASELINE: "host", MARK: "true"}
    return {BASELINE: "", MARK: ""} if MARK in config and config.get(BASELINE) == "host" else {}


async def read_changes(host: Host, cluster: Cluster) -> dict[str, str]:
    """Return the settings to change in the default cluster group. Only an Incus that keeps the CPU type gets any."""
    if not await incusapi.read(host, "/1.0", keeps_cpu_type):
        return {}
    inventory, found, config = await asyncio.gather(
        read_inventory(host),
        cluster.each(lambda _node, other: virtualization.read_support(other)),
        incusapi.read(host, _GROUP, lambda group: dict(group["config"] or {})),
    )
    machines = [one for one in inventory.instances if one.is_vm and one.running]
    if not all('"cpu_type"' in one.config.get(BOOT_STATE, "") for one in machines):
        return {}  # An earlier Incus has started such a machine, and a migration would change its CPU.
    models = {found[node.name].model for node in cluster.topology.instance_hosts}
    return changes(config, identical=len(models) == 1)


async def apply_changes(host: Host, settings: Mapping[str, str]) -> None:
    """Set or delete the baseline as `read_changes` has decided."""
    if settings:
        argv = ["incus", "cluster", "group", "set", "default", *map("=".join, settings.items())]
        await host.run(argv, reason=f"the hosts have {'the same CPU' if settings[BASELINE] else 'different CPUs'}")
