"""Describe the cabling and the task graph as boxes and lines, independently of the output format."""

import textwrap
from collections.abc import Mapping
from dataclasses import dataclass

from meshctl.contract.layers import NEEDS, layer_of
from meshctl.engine.discovery import roles_of
from meshctl.engine.plan import bootstrap_plan
from meshctl.topology import Node, Topology


@dataclass(frozen=True, slots=True)
class Line:
    """A line between two boxes, with optional lines of text as its label."""

    start: str
    end: str
    label: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Diagram:
    """A graph to draw. `boxes` maps the key of each box to its lines of text."""

    title: str
    boxes: Mapping[str, tuple[str, ...]]
    lines: tuple[Line, ...]
    directed: bool


def cabling(topology: Topology) -> Diagram:
    """Return a diagram with a box for each host and a line for each physical cable of the mesh."""
    boxes = {node.name: _host_text(node) for node in topology.nodes}
    lines: list[Line] = []
    for cable in topology.cables:
        for strand in cable.strands or [(cable.a, cable.b)]:
            a, b = sorted(strand, key=str)
            if cable.shared:
                switch = f"switch {cable.prefix or ''}"
                boxes[switch] = tuple(switch.split())
                lines += [Line(end.node, switch, (str(end),)) for end in (a, b)]
            else:
                label = (a, b, cable.prefix, cable.switch and "through a switch")
                lines.append(Line(a.node, b.node, tuple(str(part) for part in label if part)))
    return Diagram(f"Cabling of {topology.cluster}", boxes, tuple(dict.fromkeys(lines)), directed=False)


def _host_text(node: Node) -> tuple[str, ...]:
    uplink = (f"{node.uplink_plug}: uplink",) if node.uplink_plug else ()
    return node.name, f"{node.management_nic}: {node.management}", *uplink, f"lo: {node.loopback}"


def layers(topology: Topology) -> Diagram:
    """Return a diagram of the layers, each with the roles that the topology uses."""
    roles = [role.name for role in roles_of(topology) if role.is_in_topology()]
    listed = {layer: ", ".join(name for name in roles if layer_of(name) == layer) for layer in NEEDS}
    boxes = {layer: (layer.upper(), *textwrap.wrap(names, 44)) for layer, names in listed.items()}
    lines = tuple(Line(need, layer) for layer, needs in NEEDS.items() for need in needs)
    return Diagram("Order of the layers", boxes, lines, directed=True)


def steps(topology: Topology) -> Diagram:
    """Return a diagram of the bootstrap steps, with an arrow from each step to the steps that depend on it."""
    roles = roles_of(topology)
    ordered = bootstrap_plan(topology, roles).without({one.name for one in roles if not one.is_in_topology()}).order()
    lines = tuple(Line(need, step.id) for step in ordered for need in step.needs)
    return Diagram("Steps of a bootstrap", {step.id: (step.id,) for step in ordered}, lines, directed=True)


VIEWS = {"cabling": cabling, "layers": layers, "steps": steps}
