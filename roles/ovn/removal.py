"""Remove OVN's databases, tunnels and bridges from a host. Open vSwitch itself stays installed."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Files, Host, text
from meshctl.services.parsing import parse_output, parser
from meshctl.services.systemd.removal import erase, present, stop
from meshctl.topology import Node

from .chassis import external_ids
from .databases import CONTROLLER, NORTHD, UMBRELLAS, databases
from .role import DROP_IN as OURS
from .role import OPTIONS

SWITCH = "openvswitch-switch.service"


def defaults() -> Files:
    """Return a default /etc/default/ovn-central that sets no options."""
    return {OPTIONS: text("# Options for ovn-ctl, such as --db-nb-create-insecure-remote=yes\n# OVN_CTL_OPTS=\n")}


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the OVN databases and tunnels that removal would delete from the host."""
    del cluster
    what = "copy of OVN's databases, and its tunnels" if node.voter else "OVN tunnels"
    return [f"{node.name}'s {what}"] if await present(host, OURS) else []


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop OVN and remove its databases and Open vSwitch settings, keeping saved standalone databases."""
    if not await present(host, OURS):
        return
    reason = "the cluster is being destroyed"
    both = databases(cluster.topology)
    await stop(host, CONTROLLER, NORTHD, *(db.unit for db in both), *UMBRELLAS, reason=reason, disable=False)
    files = [path for db in both for path in (db.file, db.draft)]
    locks = await present(host, "/var/lib/ovn/.ovn*.~lock~")
    await erase(host, *files, *locks, reason=reason)
    listing = ["ovs-vsctl", f"--timeout={host.patience(5)}", "list-br"]
    result = await host.query(listing, ok=None)
    if not result.ok:
        await host.run(["systemctl", "start", SWITCH], reason="Open vSwitch must run to remove OVN's bridges", ok=None)
        result = await host.query(listing)  # Fail here: an unreadable database may contain other bridges.
    ids = [key for key in external_ids(cluster.topology, node) if key.startswith("ovn-")]
    forget = ["remove", "Open_vSwitch", ".", "external_ids", *ids]
    argv = ["ovs-vsctl", f"--timeout={host.patience(10)}", "del-ssl", "--", *forget]
    for bridge in parse_output(host.name, listing, bridges, result.stdout):
        argv += ["--", "--if-exists", "del-br", bridge]
    await host.run(argv, reason=reason)


@parser
def bridges(output: str) -> list[str]:
    """Return OVN's bridge and the uplink bridges of Incus (such as `incusovn1`) from `ovs-vsctl list-br`."""
    return [name for name in output.split() if name == "br-int" or name.startswith("incusovn")]


REMOVAL = Removal(holdings=holdings, remove=remove, defaults=defaults)
