"""The records that the reader selected during the incidents of tests/lab/incidents.py."""

from datetime import UTC, datetime
from pathlib import Path

from meshctl.condition.timeline.build import Evidence, build_timeline
from meshctl.condition.timeline.logs import HostLog, LogMessage
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
DATA = Path(__file__).parent / "data"
RELEASES = sorted(path.stem for path in DATA.iterdir())
START = datetime(2026, 1, 1, tzinfo=UTC)


def logs_of(text, topology=TRIANGLE):
    """Parse lines of the form `SECONDS HOST,HOST SOURCE MESSAGE`."""
    records = {node.name: [] for node in topology.nodes}
    for at, hosts, source, message in (line.split(None, 3) for line in text.strip().splitlines()):
        for host in hosts.split(","):
            records[host].append(LogMessage(START.timestamp() + float(at), source, message))
    return {host: HostLog(tuple(own)) for host, own in records.items()}


def captured(incident=None, release="bookworm"):
    """Return the logs of one incident, or of all of them."""
    sections = dict(part.split("\n", 1) for part in (DATA / f"{release}.txt").read_text().split("## ")[1:])
    return logs_of(sections[incident] if incident else "".join(sections.values()))


def explain(logs, topology=TRIANGLE, runs=(), locations=None):
    return build_timeline(topology, Evidence(logs, runs, locations or {}), START, datetime.now(UTC))
