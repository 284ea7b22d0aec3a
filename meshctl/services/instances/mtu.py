"""NICs on OVN whose MTU no longer fits through the cables. An instance keeps the MTU that it started with."""

import json
from collections.abc import Iterator, Mapping

from .inventory import Instance, Inventory


def command(limit: int) -> list[str]:
    """Return the command that lists a host's interfaces in Open vSwitch with a larger MTU."""
    return ["ovs-vsctl", "--format=json", "--columns=mtu,external_ids", "find", "Interface", f"mtu>{limit:d}"]


def ports(output: str) -> dict[str, int]:
    """Parse the output of `command`: the MTU of each logical port that belongs to an instance."""
    named = ((str(dict(ids[1]).get("iface-id", "")), mtu) for mtu, ids in json.loads(output)["data"])
    return {name: int(mtu) for name, mtu in named if "-instance-" in name}


def instances(found: Inventory, too_large: Mapping[str, int]) -> Iterator[tuple[Instance, int]]:
    """Yield the instances that have one of these ports, each with its largest MTU."""
    for one in found.instances if too_large else ():
        own = f"-instance-{one.config.get('volatile.uuid')}-"
        if sizes := [mtu for name, mtu in too_large.items() if own in name]:
            yield one, max(sizes)
