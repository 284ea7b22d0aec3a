"""Restore Incus snapshots on Ceph.

Incus first creates the snapshots on the new, empty volume. SQL statements then write the original dates and settings of
the snapshots to the Incus database.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parse_output

from .catalog import Item
from .layers import LAYER, SECONDS, Image
from .permissions import lift_restriction
from .reader import INCUS


async def name_layers(host: Host, draft: str, image: Image, wanted: Sequence[str]) -> set[str]:
    """Give the `wanted` snapshots of the temporary RBD image `draft` the names that Incus expects.

    Delete the image's other snapshots, and return the names of the snapshots that were kept.
    """
    argv = ["rbd", "snap", "ls", "--format=json", draft]
    kept = set()
    for layer in parse_output(host.name, argv, _names, (await host.query(argv)).stdout):
        if layer.startswith(INCUS):  # An interrupted restore has renamed it.
            kept.add(layer.removeprefix(INCUS))
            continue
        name = image.snapshots.get(layer.removeprefix(LAYER), "")
        verb = (
            ["rename", f"{draft}@{layer}", f"{draft}@{INCUS}{name}"] if name in wanted else ["rm", f"{draft}@{layer}"]
        )
        await host.run(["rbd", "snap", *verb], reason="the snapshots must match the newest archive", timeout=SECONDS)
        kept |= {name} & {*wanted}
    return kept


def _names(output: str) -> list[str]:
    return [one["name"] for one in json.loads(output)]


def name_of(snapshot: Mapping[str, Any]) -> str:
    """Return a snapshot's name without the VOLUME/ prefix that volume snapshots have."""
    return str(snapshot["name"]).rpartition("/")[2]


async def create(host: Host, item: Item, snapshots: Sequence[Mapping[str, Any]]) -> None:
    """Create the snapshots in Incus, except those that an interrupted run has already created."""
    async with lift_restriction(host, item.project, "snapshots"):
        for name in map(name_of, snapshots):
            url, reason = item.url(f"{item.path}/snapshots"), f"the {item} had the snapshot {name}"
            result = await incusapi.change(host, "POST", url, {"name": name}, reason=reason, timeout=SECONDS, ok=(0, 1))
            if not result.ok and "already" not in result.stderr:
                raise CommandError(host.name, result.argv, result.status, result.stderr)
