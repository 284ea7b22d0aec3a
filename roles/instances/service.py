"""The guard as the controller sees it: its unit and its files."""

from meshctl.host.base import Files, text
from meshctl.services import instances, resident
from meshctl.services.reservation import reservation
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology

from . import guard

UNIT = "meshctl-instances.service"
FOLDER = "/usr/local/lib/meshctl/instances"
JOURNAL = f"journalctl -u {UNIT}"


def slowness(topology: Topology) -> str:
    """Return `timeouts.slow` as an argument for the programs on the hosts."""
    return f"{topology.timeouts.stretched(1):g}"


def files(topology: Topology, node: Node) -> Files:
    """Return the guard, the mover and the guard's unit."""
    template = environment(__package__).get_template("instances.service.j2")
    unit = template.render(
        folder=FOLDER, name=node.name, slow=slowness(topology), reservation=reservation(topology, node)
    )
    return {resident.unit_file(UNIT): text(unit), **resident.program(guard, FOLDER, instances)}
