"""Find the NICs of running instances that have no port in Open vSwitch."""

from collections.abc import Collection, Iterator

from .inventory import Instance, Inventory


def missing(found: Inventory, running: Collection[str], present: Collection[str]) -> Iterator[tuple[Instance, str]]:
    """Yield each instance that has processes on a host, with the name of each NIC that lacks its port there.

    A nested NIC is a VLAN of another NIC, and has no port of its own. The ports of an instance whose UUID was deleted
    cannot be found.
    """
    for one in (one for one in found.instances if one.directory in running and "volatile.uuid" in one.config):
        for name, device in one.devices.items():
            port = f"-instance-{one.config.get('volatile.uuid')}-{name}"
            plugged = one.config.get(f"volatile.{name}.host_name") and found.ovn_network(one, device)
            if plugged and not any(other.endswith(port) for other in present):
                yield one, name
