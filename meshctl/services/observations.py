"""Read the record that a host's observer publishes (`meshctl/agent/observer/`)."""

from dataclasses import dataclass

from meshctl.agent.observer.record import FILE, OLD, UNIT, ObserverRecord
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.services.systemd.resident import unit_file
from meshctl.topology import Topology

COMMAND = ("sh", "-c", f"[ ! -e {unit_file(UNIT)} ] || {{ date +%s; cat {FILE} 2>/dev/null; true; }}")


@dataclass(frozen=True, slots=True)
class Observation:
    """Whether a host has the observer, and its record, which is None if it is missing or old."""

    installed: bool
    record: ObserverRecord | None = None


async def read_observation(topology: Topology, host: Host) -> Observation:
    """Return the host's record, whose age is judged by the host's own clock."""
    if not (output := (await host.query(COMMAND)).stdout):
        return Observation(installed=False)
    now, record = parse_output(host.name, COMMAND, _dated_record, output)
    is_current = record and abs(now - record.time) < topology.timeouts.stretched(OLD)
    return Observation(installed=True, record=record if is_current else None)


@parser
def _dated_record(output: str) -> tuple[int, ObserverRecord | None]:
    now, _, text = output.partition("\n")
    return int(now), ObserverRecord.parse(text) if text else None
