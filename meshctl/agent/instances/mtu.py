"""Find instance NICs on OVN whose MTU is larger than the cables allow. An instance keeps its MTU until it restarts."""

import json
from collections.abc import Iterator, Mapping

from .inventory import Instance, Inventory


def command(limit: int) -> list[str]:
    """Return the command that lists a host's Open vSwitch interfaces with an MTU above `limit`."""
    return ["ovs-vsctl", "--format=json", "--columns=mtu,external_ids", "find", "Interface", f"mtu>{limit:d}"]


def ports(output: str) -> dict[str, int]:
    """Return the MTU of each instance's logical port from the output of `ovs-vsctl find Interface`."""
    named = ((str(dict(ids[1]).get("iface-id", "")), mtu) for mtu, ids in json.loads(output)["data"])
    return {name: int(mtu) for name, mtu in named if "-instance-" in name}


def instances(found: Inventory, too_large: Mapping[str, int]) -> Iterator[tuple[Instance, int]]:
    """Yield the instances that have a port in `too_large`, each with its largest MTU."""
    for instance in found.instances if too_large else ():
        own = f"-instance-{instance.config.get('volatile.uuid')}-"
        if sizes := [mtu for name, mtu in too_large.items() if own in name]:
            yield instance, max(sizes)
