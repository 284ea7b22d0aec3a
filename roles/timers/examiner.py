"""Run the examiner (`meshctl/operations/scheduled/examiner/`) on the hosts that watch the cluster."""

import json

from meshctl.agent import examination
from meshctl.agent.examination import UNIT
from meshctl.host.base import Files, Host, text
from meshctl.services.systemd import resident
from meshctl.services.systemd.removal import erase
from meshctl.services.systemd.units import start_units, unread
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology, endpoint
from meshctl.topology.duties import watchers
from meshctl.topology.monitoring import EXPORTER

from .files import DIRECTORY, PYTHON, TOPOLOGY
from .program import MARK

SETTINGS = f"{DIRECTORY}/examiner.json"


def render_files(topology: Topology, node: Node) -> Files:
    """Return the unit and its settings, or nothing if the node does not examine."""
    if not topology.monitoring or node not in watchers(topology):
        return {}
    settings = {
        "host": node.name,
        "examiners": [one.name for one in watchers(topology)],
        "exporters": [endpoint(one.loopback, EXPORTER) for one in topology.nodes],
        "timeout_factor": topology.timeouts.stretched(1),
    }
    command = [*PYTHON, "meshctl.operations.scheduled.examiner", SETTINGS]
    unit = environment(__package__).get_template(f"{UNIT}.j2").render(command=command)
    return {resident.unit_file(UNIT): text(unit), SETTINGS: text(f"{json.dumps(settings, indent=1)}\n")}


async def converge(topology: Topology, node: Node, host: Host) -> None:
    """Start the examiner with the host's current copy of meshctl and of the topology, or remove it."""
    if not topology.monitoring:
        await retire(host, reason="the topology has no `monitoring` any more")
    elif files := render_files(topology, node):
        await resident.keep_running(host, UNIT, files)
        if await unread(host, UNIT, MARK, TOPOLOGY):
            await start_units(host, UNIT, reason="meshctl or the topology has changed", restart=True)
    else:
        await resident.retire(host, UNIT, SETTINGS, reason="other hosts examine the cluster")


async def retire(host: Host, *, reason: str) -> None:
    """Remove the examiner and the last result."""
    await resident.retire(host, UNIT, SETTINGS, reason=reason)
    await erase(host, examination.DIRECTORY, reason=reason)
