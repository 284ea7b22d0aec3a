"""Name what exists on one host only, for the failure margin of `doctor`."""

from collections import defaultdict
from collections.abc import Iterator

from meshctl.agent.instances import mobility
from meshctl.agent.instances.inventory import Inventory
from meshctl.host.wait import listed
from meshctl.topology import Topology


def by_host(topology: Topology, inventory: Inventory) -> dict[str, tuple[str, ...]]:
    """Describe the instances and images that would be unavailable until their host returns."""
    if len(topology.instance_hosts) == 1:
        return {}
    found = {name: (*_instances(topology, inventory, name), *_images(inventory, name)) for name in inventory.members}
    return {name: items for name, items in found.items() if items}


def _instances(topology: Topology, inventory: Inventory, member: str) -> Iterator[str]:
    by_reason = defaultdict(list)
    for one in inventory.on(member):
        reason = mobility.waits_for_host_because(one, inventory) if topology.heals else "healing is off"
        if reason and one.running and not one.runs_an_osd:
            by_reason[reason].append(str(one))
    for reason, names in by_reason.items():
        yield f"{listed(names)}, which would stay down without this host ({reason})"


def _images(inventory: Inventory, member: str) -> Iterator[str]:
    fingerprints = sorted(fingerprint for host, fingerprint in inventory.single_images if host == member)
    if fingerprints:
        yield f"the only copy of the {'image' if len(fingerprints) == 1 else 'images'} {listed(fingerprints)}"
