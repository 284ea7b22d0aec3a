"""Tell a gateway that ignores pings, as many firewalls do, from one that the instances cannot reach."""

from meshctl.host.base import Host
from meshctl.services.northbound import remote_options
from meshctl.topology import Node, Topology


async def is_resolved(topology: Topology, node: Node, host: Host, address: str) -> bool:
    """Return whether an OVN router has learned the gateway's MAC address, by ARP or neighbour discovery.

    The router asks when an instance sends a packet to the gateway. An answer therefore shows that the uplink carries
    the router's frames in both directions, which a probe from the host would not.
    """
    options = remote_options(topology, node, southbound=True)
    argv = ["ovn-sbctl", "--no-leader-only", *options, "--bare", "--columns=mac", "find", "MAC_Binding"]
    return bool((await host.query([*argv, f'ip="{address}"'])).stdout.strip())


def ignored_pings_note(address: str) -> str:
    """Return the note for a gateway that is reachable but answers no ping."""
    protocol = "neighbour discovery" if ":" in address else "ARP"
    return (
        f"the gateway {address} answers {protocol} but ignores pings, so the smoke test could not check that packets "
        "of the full MTU reach it"
    )
