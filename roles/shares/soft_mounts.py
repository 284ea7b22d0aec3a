"""Find the instances that still use a `soft` mount of a share, because they started before it became `hard`."""

from pathlib import Path

from meshctl.host.base import Host
from meshctl.topology import Topology

SCRIPT = Path(__file__).with_suffix(".sh").read_bytes()


def stale_instances(topology: Topology, listing: str) -> list[str]:
    """Return the instances in the output of SCRIPT that have a soft mount of a share which should be hard."""
    shares = (topology.shares or {}).values()
    sources = [one.source.rstrip("/") for one in shares if "soft" not in (one.options or "").split(",")]
    rows = (line.partition(" ") for line in listing.splitlines())
    found = {
        instance.replace("_", "/", 1)
        for instance, _, mounted in rows
        if any(f"{mounted}/".startswith(f"{source}/") for source in sources)
    }
    return sorted(found)


async def read_stale_instances(topology: Topology, host: Host) -> list[str]:
    """Return the instances on a host that need a restart to get the hard mount."""
    return stale_instances(topology, (await host.query(["sh", "-s"], stdin=SCRIPT)).stdout)
