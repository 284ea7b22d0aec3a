"""Load, validate and resolve topology files."""

from meshctl.topology.addresses import bracketed, endpoint
from meshctl.topology.cabling import Cable, Plug, Port
from meshctl.topology.document import Uplink
from meshctl.topology.errors import Finding, TopologyError
from meshctl.topology.loader import load, loads, read, warnings, warnings_of
from meshctl.topology.model import Node, Topology
from meshctl.topology.storage import Disk
from meshctl.topology.values import AddressRange, End

__all__ = [
    "AddressRange",
    "Cable",
    "Disk",
    "End",
    "Finding",
    "Node",
    "Plug",
    "Port",
    "Topology",
    "TopologyError",
    "Uplink",
    "bracketed",
    "endpoint",
    "load",
    "loads",
    "read",
    "warnings",
    "warnings_of",
]
