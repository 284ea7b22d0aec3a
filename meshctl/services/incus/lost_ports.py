"""Report running instances whose port is missing from Open vSwitch, for example after it has lost its database."""

from collections.abc import Collection, Iterator

from meshctl.agent.instances import mtu, ports
from meshctl.agent.instances.inventory import Inventory
from meshctl.contract.condition import Finding, KnownIssue
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output

DISCONNECTED = KnownIssue(
    "instance-disconnected", "A running instance has no port in Open vSwitch, so it is cut off from its OVN network."
)


async def ports_on(host: Host) -> frozenset[str] | None:
    """Return the instance ports on a host, or None if Open vSwitch does not answer."""
    result = await host.query(ports.COMMAND, ok=None)
    return frozenset(parse_output(host.name, result.argv, mtu.ports, result.stdout)) if result.ok else None


def findings(found: Inventory, running: Collection[str], present: Collection[str] | None) -> Iterator[Finding]:
    """Report each instance that runs on a host and lacks one of its ports there."""
    for instance, nic in ports.missing(found, running, present) if present is not None else ():
        fix = f"When the ovn layer is healthy, run `{instance.command('restart')}`."
        yield DISCONNECTED.on(instance.member, f"{nic} of {instance} has no port in br-int", fix, "ovs-vsctl show")
