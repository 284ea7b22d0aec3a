"""The UPS."""

from collections.abc import Iterator

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology


@rule(Severity.ERROR)
def ups_host_unknown(topology: Topology) -> Iterator[Hit]:
    """The UPS is connected to a host of the topology.

    The other hosts ask that host about the battery.
    """
    names = [node.name for node in topology.nodes]
    if topology.ups and topology.ups.host and topology.ups.host not in names:
        yield ("ups", "host"), f"there is no node {topology.ups.host}; the nodes are {', '.join(names)}"
