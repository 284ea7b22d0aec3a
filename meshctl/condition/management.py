"""Report the hosts that meshctl reaches only through a neighbour."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, Finding, KnownIssue, Part, State

LAN_PORT_DEAD = KnownIssue(
    "lan-port-dead", "A host runs, but does not answer at its management address, so meshctl goes through a neighbour."
)


def management_condition(cluster: Cluster) -> dict[str, Condition]:
    """Return the report under the name "management", or nothing if no host needs a detour."""
    if not (detours := {name: host.via for name, host in cluster.hosts.items() if host.via}):
        return {}
    parts = {name: Part(State.DEGRADED, f"reached through {via}") for name, via in detours.items()}
    findings = tuple(_finding(cluster, name, via) for name, via in detours.items())
    detail = f"the management address of {', '.join(detours)} does not answer"
    return {"management": Condition(State.DEGRADED, detail, parts, findings)}


def _finding(cluster: Cluster, name: str, via: str) -> Finding:
    topology = cluster.topology
    node, target = topology.node(name), f"{topology.source} {name}"
    return LAN_PORT_DEAD.on(
        name,
        f"{name} runs, but does not answer on {node.management_nic} ({node.management})",
        f"Check the cable, the switch port and any firewall. If the NIC hangs, run `meshctl evacuate {target}`, reboot "
        f"the host, and run `meshctl restore {target}`. To log in, use {via} as a jump host for {node.loopback}.",
        f"ip -s link show {node.management_nic}",
    )
