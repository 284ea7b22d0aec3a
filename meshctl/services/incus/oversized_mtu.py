"""Find running instances that lose large packets because their MTU is larger than the cables now allow."""

from collections.abc import Iterator, Mapping

from meshctl.agent.instances import mtu
from meshctl.agent.instances.inventory import Inventory
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Finding, KnownIssue
from meshctl.host.base import Host
from meshctl.services.incus import overlay
from meshctl.services.incus.database import read_inventory
from meshctl.services.parsing import parse_output
from meshctl.topology import Topology

TOO_LARGE = KnownIssue(
    "instance-mtu-too-large", "An instance's MTU is larger than the cables allow: pings work, but transfers stall."
)


async def ports_on(topology: Topology, host: Host) -> dict[str, int]:
    """Return the instance ports on a host whose MTU is too large. The result is empty without Open vSwitch."""
    result = await host.query(mtu.command(overlay.mtu(topology)), ok=None)
    return parse_output(host.name, result.argv, mtu.ports, result.stdout) if result.ok else {}


def findings(topology: Topology, found: Inventory, ports: Mapping[str, int]) -> Iterator[Finding]:
    """Report each instance whose MTU is too large, with advice on how to fix it."""
    limit = overlay.mtu(topology)
    for instance, size in mtu.instances(found, ports):
        fix = (
            f"Run `{instance.command('restart')}`. If the MTU is still too large, "
            f"lower `bridge.mtu` of the instance's network to {limit} and restart the instance again."
        )
        evidence = f"{instance} has an MTU of {size}, but the cables allow only {limit}"
        finding = TOO_LARGE.on(instance.member, evidence, fix, " ".join(mtu.command(limit)).replace(">", "\\>"))
        yield finding.with_alert(TOO_LARGE.name, name=instance)


async def note_restarts(cluster: Cluster) -> None:
    """Report which instances need a restart to get the topology's MTU."""
    by_host = await cluster.each(lambda _node, host: ports_on(cluster.topology, host))
    if ports := {name: size for own in by_host.values() for name, size in own.items()}:
        commands = [one.command("restart") for one, _ in mtu.instances(await read_inventory(cluster.leader), ports)]
        limit = overlay.mtu(cluster.topology)
        cluster.note(f"instances lose large packets until they restart with the MTU {limit}: `{' && '.join(commands)}`")
