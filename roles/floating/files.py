"""Render keepalived's configuration, its health checks, and the units that relay connections to Incus."""

from dataclasses import dataclass
from pathlib import Path

from meshctl.agent.observer import record
from meshctl.host.base import Files, text
from meshctl.host.managed import HEADER
from meshctl.services.ceph.gateway_hosts import runs_gateway
from meshctl.services.floating import RELAY, SOCKET, UNIT
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology, endpoint
from meshctl.topology.site import VRRP_GROUPS, Floating

CONFIG = "/etc/meshctl-floating.conf"
CHECK = "/usr/local/lib/meshctl/floating-check"
UNIT_FILES = {unit: f"/etc/systemd/system/{unit}" for unit in (UNIT, SOCKET, RELAY)}

_SCRIPT = Path(__file__).with_name("check.sh").read_text().replace("\n", f"\n# {HEADER}\n", 1)


@dataclass(frozen=True, slots=True)
class Check:
    """A health check, which adds its weight to the host's VRRP priority while it passes."""

    name: str
    weight: int
    arguments: tuple[str, ...]
    fault: str
    """The description of a failure of this check."""

    @property
    def command(self) -> tuple[str, ...]:
        """The command that runs the check on the host."""
        return (CHECK, self.name, *self.arguments)


def checks(topology: Topology, node: Node) -> list[Check]:
    """Return a host's health checks. Each outweighs all later checks together."""
    loopbacks = tuple(str(one.loopback) for one in (node, *topology.voters))
    found = [
        Check("mesh", 100, loopbacks, "the host is cut off from the mesh"),
        Check("incus", 50, (endpoint(node.loopback, topology.incus.port),), "Incus does not answer"),
    ]
    if (gateway := topology.ceph.gateway) and runs_gateway(topology, node):
        found.append(Check("s3", 25, (str(gateway.port),), "the S3 gateway does not listen"))
    if topology.uplink:  # Without a weight, a failure releases the address even if no other host is heard.
        found.append(Check("uplink", 0, (record.FILE,), "the uplink is silent"))
    return found


def render(topology: Topology, floating: Floating, node: Node) -> Files:
    """Return the files of a host that may hold the address."""
    values = {
        "node": node,
        "floating": floating,
        "prefix": floating.prefix,
        "interface": node.management_device,
        "checks": checks(topology, node),
        "groups": VRRP_GROUPS,
        "port": topology.incus.port,
        "config": CONFIG,
    }
    names = {CONFIG: "keepalived.conf"} | {path: unit for unit, path in UNIT_FILES.items()}
    templates = environment(__package__)
    rendered = {path: text(templates.get_template(f"{name}.j2").render(values)) for path, name in names.items()}
    return {**rendered, CHECK: text(_SCRIPT, mode=0o755)}
