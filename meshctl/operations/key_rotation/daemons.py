"""Replace the keys of the managers, OSDs, metadata servers and gateways, which each belong to one host."""

from collections.abc import Sequence

from meshctl.agent.ceph_keys import daemon_of
from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.contract.upgrade import Daemons, Upgrade
from meshctl.engine.abilities import providers
from meshctl.host.base import Host
from meshctl.operations.gates import wait_for_gate
from meshctl.roles.ceph_vm import maintenance as osd_machines
from meshctl.services import ceph
from meshctl.services.ceph import osd_outage
from meshctl.services.systemd import agent
from meshctl.services.systemd.units import start_units, units
from meshctl.topology import Node

from .state import read_keys


async def entities_of(node: Node, cluster: Cluster) -> set[str]:
    """Return the entities that the daemons of a host can have."""
    osds = await osd_outage.osds_of(node, cluster.leader, cluster)
    return {*(f"{kind}.{node.name}" for kind in ("mgr", "mds", "client.rgw")), *(f"osd.{osd}" for osd in osds)}


def _unit(entity: str) -> str:
    return "ceph-{}@{}.service".format(*daemon_of(entity))


def rotation(roles: Sequence[Role]) -> OnHost:
    """Return the action that restarts a host's daemons with new keys, as an upgrade restarts them."""

    async def rotate(node: Node, host: Host, cluster: Cluster) -> None:
        due = (await read_keys(cluster)).due & await entities_of(node, cluster)
        for provider in providers(roles, Upgrade):
            for daemons in provider.offers.daemons:
                if entities := sorted(entity for entity in due if daemons.has(_unit(entity))):
                    argv = agent.command(cluster.topology, "stage-daemon-keys", *entities)
                    await agent.call(host, argv, reason=f"the {daemons.name} get new keys", seconds=120 * len(entities))
                    await _restart(daemons, entities, node, host, cluster)
                    commits = [{"prefix": "auth commit-pending", "entity": entity} for entity in entities]
                    await ceph.tell(host, commits, reason="no daemon uses the old keys any longer")
                    await wait_for_gate(provider.role, cluster)

    return rotate


async def _restart(daemons: Daemons, entities: Sequence[str], node: Node, host: Host, cluster: Cluster) -> None:
    if node.vm_disks and entities[0].startswith("osd."):
        for action in (osd_outage.set_maintenance, osd_machines.drain, osd_machines.restore):
            await action(node, host, cluster)
    elif daemons.restart and not cluster.topology.is_single_host:
        await daemons.restart(node, host, cluster)
    elif running := [unit.name for unit in (await units(host, *map(_unit, entities))).values() if unit.runs]:
        await start_units(host, *running, reason="no other host can take over, so instances wait", restart=True)
