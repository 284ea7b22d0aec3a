"""Configure which Incus members may be OVN gateways and which may run instances."""

from typing import Any

from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parser
from meshctl.topology import Node, Topology
from meshctl.topology.duties import has_witness

CHASSIS = "ovn-chassis"
"""The member role of a gateway. If no member has this role, Incus uses all members as gateways."""

INSTANCES = "user.meshctl.instances"
"""The member key that is `false` if the placement scriptlet must reject the member, even as an explicit target."""


async def assign_gateway_roles(topology: Topology, host: Host, *, extend: bool) -> bool:
    """Give the gateway role to all members except witnesses, and return whether anything changed.

    Once the role is in use, further members get it only with `extend`, which requires that their uplink is configured.
    The role stays when the last witness is gone, because removing it member by member would move the gateways.
    """
    members = await incusapi.read(host, incusapi.MEMBERS, incusapi.members)
    holders = {name for name, member in members.items() if CHASSIS in member.roles}
    nodes = [node for node in topology.nodes if node.name in members]
    changes = []
    if extend if holders else has_witness(topology):
        changes += [("add", node.name) for node in nodes if not node.witness and node.name not in holders]
    changes += [("remove", node.name) for node in nodes if node.witness and node.name in holders]
    for verb, name in changes:
        argv = ["incus", "cluster", "role", verb, name, CHASSIS]
        await host.run(argv, reason="all hosts except a witness are gateways of the OVN networks")
    return bool(changes)


async def configure_scheduling(node: Node, host: Host) -> None:
    """Exclude the member from instance placement, or undo that. An operator's own `scheduler.instance` is kept."""
    config = (await incusapi.read(host, incusapi.MEMBERS, member_configs)).get(node.name, {})
    excluded = {"scheduler.instance": "manual", INSTANCES: "false"}
    argv = ["incus", "cluster", "set", node.name]
    if node.runs_instances and config.get(INSTANCES):
        await host.run([*argv, "scheduler.instance=all", f"{INSTANCES}="], reason="the host now runs instances")
    elif not (node.runs_instances or excluded.items() <= config.items()):
        settings = (f"{key}={value}" for key, value in excluded.items())
        await host.run([*argv, *settings], reason="the host must not run instances")


@parser
def member_configs(data: Any) -> dict[str, dict[str, str]]:
    """Parse the list of cluster members into the configuration of each member."""
    return {entry["server_name"]: dict(entry.get("config") or {}) for entry in data}
