"""Create an instance that attaches the volume of another entry after that entry, and on its host."""

import json
from collections.abc import Collection, Sequence

from meshctl.host.base import Host
from meshctl.topology import Topology
from meshctl.topology.instances import Entry, entries

from .definition import Volume, volumes


def _borrowed(topology: Topology, entry: Entry) -> list[tuple[Entry, Volume]]:
    """Return each volume of another entry that the entry's `devices` attach, with that other entry."""
    if not entry.section.devices:
        return []
    attached = {(one.get("pool"), one.get("source", "").partition("/")[0]) for one in entry.section.devices.values()}
    others = (one for one in entries(topology.incus.instances) if one.project == entry.project and one != entry)
    return [(one, disk) for one in others for disk in volumes(topology, one) if (disk.pool, disk.name) in attached]


def in_creation_order(topology: Topology, listed: Sequence[Entry], existing: Collection[str]) -> list[Entry]:
    """Return the entries in their order, except that a new one precedes those that attach its volumes."""
    ordered: dict[str, Entry] = {}
    for entry in listed:
        owners = [one for one, _ in _borrowed(topology, entry) if str(one) not in existing]
        ordered |= {str(one): one for one in (*owners, entry)}
    return list(ordered.values())


async def required_host(host: Host, topology: Topology, entry: Entry) -> str:
    """Return the host of the instance whose RBD volume a new instance attaches, or "". Incus allows no other."""
    for owner, volume in _borrowed(topology, entry):
        pool = topology.incus.storage.get(volume.pool)
        if not owner.section.is_vm and not (pool and pool.cephfs):
            found = await host.query(["incus", "query", owner.path()], ok=None)  # A preview has not created it.
            return str(json.loads(found.stdout)["location"]) if found.ok else ""
    return ""
