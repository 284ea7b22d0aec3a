"""Import the settings of a running cluster that are missing from its topology file."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path as File
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.existing import Existing, Inventory, Omission, Path, together
from meshctl.contract.role import Role
from meshctl.discover.insert import with_keys
from meshctl.engine.abilities import providers
from meshctl.topology import Finding, Topology, TopologyError, loads
from meshctl.topology.loader import dotted
from meshctl.topology.positions import Positioned, parse

_EMPTY = "the topology has this key without a value; delete the key and import again"
_SHARED = "its section is shared through a YAML anchor; write that section out and import again"


@dataclass(frozen=True, slots=True)
class Completed:
    """A topology file with the imported keys added."""

    text: str
    topology: Topology
    added: tuple[str, ...]
    """The added keys in dotted form, such as `incus.networks.web`."""
    omitted: tuple[Omission, ...]


async def read_inventory(cluster: Cluster, roles: Sequence[Role]) -> Inventory:
    """Query the cluster's services in parallel for settings that can be imported into the topology."""
    return together(await asyncio.gather(*(one.offers.look(cluster) for one in providers(roles, Existing))))


def with_changes(found: Inventory) -> Inventory:
    """Return the importable settings, extended by the settings that are omitted by default.

    Those settings are normally omitted because importing them would cause the next bootstrap to change the cluster.
    """
    keys = {path: value for one in found.omitted for path, value in one.keys.items()}
    return Inventory({**found.keys, **keys}, tuple(one for one in found.omitted if not one.keys))


def complete(text: str, file: File, found: Inventory) -> Completed:
    """Add the imported keys to a topology, omitting each key that fails validation and recording the reason.

    Raises TopologyError if the file is invalid even without the new keys.
    """
    parsed = parse(text)
    obstacles = {path: why for path in found.keys if (why := _obstacle(parsed, path))}
    keys = {path: value for path, value in found.keys.items() if path not in obstacles}
    omitted = [*found.omitted, *(Omission(dotted(path), why) for path, why in obstacles.items())]
    while True:
        new = with_keys(text, keys) if keys else text
        try:
            topology = loads(new, file)
        except TopologyError as error:
            placed = [finding for finding in error.findings if finding.path] or error.findings
            refused = {path: finding for finding in placed for path in _affected_keys(keys, finding)}
            if not refused:
                raise
            omitted += [Omission(dotted(path), finding.message) for path, finding in refused.items()]
            keys = {path: value for path, value in keys.items() if not any(_within(path, one) for one in refused)}
        else:
            return Completed(new, topology, tuple(map(dotted, keys)), tuple(dict.fromkeys(omitted)))


def _obstacle(parsed: Positioned, path: Path) -> str:
    """Return why a key cannot be inserted, or "". In a shared section, it would also appear in other places."""
    if _path_is_taken(parsed.data, path):
        return _EMPTY
    return _SHARED if any(path[:length] in parsed.shared for length in range(1, len(path))) else ""


def _path_is_taken(data: Any, path: Path) -> bool:
    """Return whether `path` already exists in the file, or is blocked by a parent that is not a mapping."""
    for key in path:
        if not isinstance(data, dict):
            return True
        if key not in data:
            return False
        data = data[key]
    return True


def _affected_keys(keys: Collection[Path], finding: Finding) -> list[Path]:
    """Return the imported keys to which a validation error applies.

    These are the keys at or below the path of the error. If there are none, the nearest imported parent key is
    returned.
    """
    below = [path for path in keys if f"{dotted(path)}.".startswith(f"{finding.path}.") or not finding.path]
    around = [path for path in keys if f"{finding.path}.".startswith(f"{dotted(path)}.")]
    return below or sorted(around, key=len)[-1:]


def _within(path: Path, outer: Path) -> bool:
    return path[: len(outer)] == outer
