"""Count the hardware that a topology describes."""

from typing import TYPE_CHECKING

from meshctl.cli.view.output import counted

if TYPE_CHECKING:
    from meshctl.topology import Topology


def hardware_summary(topology: "Topology") -> str:
    """Return a text such as `3 hosts, 3 cables, 3 disks`. The connections through a switch are not cables."""
    cables = sum(not cable.shared for cable in topology.cables)
    has_switch = cables < len(topology.cables)
    parts = [counted(len(topology.nodes), "host")]
    if cables or not has_switch:
        parts.append(counted(cables, "cable"))
    if has_switch:
        parts.append("1 switch")
    parts.append(counted(sum(len(node.osd_disks) for node in topology.nodes), "disk"))
    return ", ".join(parts)
