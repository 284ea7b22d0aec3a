"""Free the addresses that OVN has given to restored instances, so that each gets its former one when it starts.

Incus 7 creates an instance's port together with the instance, and OVN gives the port the next free address. That may be
the former address of another restored instance. Incus creates a missing port when the instance starts.
"""

from collections.abc import Collection, Iterable, Sequence

from meshctl.agent import database
from meshctl.agent.guard import stale_ports
from meshctl.agent.guard.stale_ports import Port
from meshctl.contract.cluster import Cluster
from meshctl.services.incus.database import select
from meshctl.services.northbound import remote_options
from meshctl.services.parsing import parse_output, parser

from .catalog import Item

ADDRESSES = ".last_state.ip_addresses"
"""The suffix of the key that stores a NIC's last IP addresses. Incus reuses them at startup if they are still free."""


def unused_ports(ports: Iterable[Port], restored: Collection[str], existing: Collection[str]) -> list[str]:
    """Return the ports that are down, and have the UUID of a restored instance or of none.

    A restore replaces the UUID with which Incus has created an instance, so its first port belongs to no instance.
    """
    return [port.name for port in ports if not port.up and (port.instance in restored or port.instance not in existing)]


async def free_addresses(cluster: Cluster, instances: Sequence[Item]) -> None:
    """Delete the unused ports, if one of the restored instances has had an address in OVN."""
    configs = [one.body.get("config") or {} for one in instances]
    if not any(key.endswith(ADDRESSES) for config in configs for key in config):
        return
    host = cluster.leader
    options = remote_options(cluster.topology, cluster.topology.node(host.name))
    nbctl = ["ovn-nbctl", *options, f"--timeout={host.patience(20)}", "--no-leader-only"]
    argv = [*nbctl, *stale_ports.LIST]
    ports = parse_output(host.name, argv, parser(stale_ports.parse_ports), (await host.query(argv)).stdout)
    existing = {uuid for (uuid,) in await select(host, database.INSTANCE_UUIDS)}
    if names := unused_ports(ports, {config.get("volatile.uuid", "") for config in configs}, existing):
        deletions = [word for name in names for word in ("--", "--if-exists", "lsp-del", name)]
        await host.run([*nbctl, *deletions], reason="these ports may hold the addresses of other restored instances")
