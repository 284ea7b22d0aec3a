"""List the objects in the Incus API, in an order in which they can be created."""

import asyncio
import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any
from urllib.parse import quote

from meshctl.agent import database
from meshctl.contract.backup import SECONDS
from meshctl.errors import ParseError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.database import select
from meshctl.services.incus.unanswered import is_unanswered

from . import offline

FILE = "incus/objects.json"
EXCLUDED = "incus/excluded.json"
"""The file with the instances and volumes whose data the owner has excluded from a backup."""

_KINDS = (
    *("group", "project", "ACL", "zone", "record", "network", "peer", "forward", "load balancer"),
    *("bucket", "bucket key", "volume", "profile", "image", "image alias", "instance"),
)
_FEATURES = {
    "ACL": ("network-acls", "networks"),
    "zone": ("network-zones", "networks.zones"),
    "network": ("networks", "networks"),
    "profile": ("profiles", "profiles"),
    "image": ("images", "images"),
    "image alias": ("images/aliases", "images"),
}
"""For each kind of object, its API collection and the project feature that it requires.

A project without the feature sees only the objects of the project `default`.
"""
_SUFFIXES = {"filesystem": "", "block": ".block", "iso": ".iso"}


@dataclass(frozen=True, slots=True)
class Item:
    """An object in the Incus API, such as a project, network, volume or instance."""

    kind: str
    project: str
    collection: str
    """The API path of the object's collection, relative to /1.0."""
    name: str
    body: Mapping[str, Any] = field(compare=False, repr=False)
    member: str = ""
    """The member that stores a volume on a local pool. Such a volume's name is unique only on that member."""

    def __str__(self) -> str:
        return f"{self.kind} {self.full_name}"

    @property
    def full_name(self) -> str:
        """The name in the form PROJECT/NAME, or only NAME in the default project."""
        return f"{self.project}/{self.name}".removeprefix("default/")

    @property
    def path(self) -> str:
        """The API path of the object, relative to /1.0."""
        return f"{self.collection}/{quote(self.name, safe='')}"

    def url(self, path: str) -> str:
        """Return the URL of an API path in this object's project."""
        return f"/1.0/{path}?project={quote(self.project)}"

    @property
    def pool(self) -> str:
        """The storage pool that holds the object's data, or "" if there is none or the instance's member is offline."""
        if self.kind in {"volume", "bucket"}:
            return self.collection.split("/")[1]
        devices = self.body.get("expanded_devices") or {}
        return next((str(one.get("pool", "")) for one in devices.values() if one.get("path") == "/"), "")

    @property
    def export(self) -> str:
        """The archive directory for the object's data, if that data is not on Ceph."""
        if self.kind == "image":
            return f"images/{self.project}/{self.name}"
        if self.kind == "volume":
            return f"exports/{self.project}/volume/{self.pool}/{self.member}/{self.name}"
        return f"exports/{self.project}/{self.kind}/{self.name}"

    @property
    def images(self) -> list[str]:
        """The names of the object's RBD images (`CephGetRBDImageName` in Incus). Objects without data have none."""
        name = f"{self.project}_{self.name}"
        if self.kind == "volume":
            return [f"custom_{name}{_SUFFIXES[self.body['content_type']]}"]
        if self.kind != "instance":
            return []
        image = f"{self.body['type']}_{self.name if self.project == 'default' else name}"
        return [image] if self.body["type"] == "container" else [image, f"{image}.block"]


def encode(items: Sequence[Item]) -> bytes:
    """Serialize the objects as JSON for the archive."""
    return json.dumps([asdict(one) for one in items], indent=1).encode()


def decode(content: bytes) -> list[Item]:
    """Parse the objects that `encode` wrote to an archive."""
    return [_with_member(Item(**one)) for one in json.loads(content)]


def _with_member(item: Item) -> Item:
    member = item.body.get("location", "") if item.kind == "volume" else ""
    return replace(item, member="" if member == "none" else member)


async def drivers(host: Host) -> dict[str, str]:
    """Return the driver of each pool."""
    return {name: one.kind for name, one in (await incusapi.read(host, incusapi.POOLS, incusapi.pools)).items()}


async def rbd_pools(host: Host) -> dict[str, Mapping[str, str]]:
    """Return the settings of the pools on this cluster's Ceph, by name."""
    pools = (await incusapi.read(host, incusapi.POOLS, incusapi.pools)).values()
    return {one.name: one.config for one in pools if one.config.get("ceph.cluster_name") == "ceph"}


async def list_objects(host: Host) -> list[Item]:
    """Return all Incus objects in creation order. This requires a quorum."""
    groups, projects, pools = await asyncio.gather(
        _list(host, "group", "default", "cluster/groups"),
        _list(host, "project", "default", "projects"),
        drivers(host),
    )
    found = [*groups, *projects]
    for project in projects:
        found += await _project_objects(host, project, pools)
    return sorted(dict.fromkeys(_without_downloads(found)), key=lambda one: _KINDS.index(one.kind))


async def list_for_backup(host: Host) -> list[Item]:
    """Return all Incus objects, with the settings of the stopped instances whose member does not answer."""
    return await _with_stopped_instances(host, await list_objects(host))


async def list_with_snapshots(host: Host) -> list[Item]:
    """Return the objects of `list_for_backup`, with `snapshots` added to the body of each one that has snapshots."""
    listed = await list_objects(host)
    lacks_member = any(is_unanswered(one.body) for one in listed)
    owners = {tuple(row) for row in await select(host, database.SNAPSHOT_OWNERS)}

    async def completed(item: Item) -> Item:
        if item.kind not in {"instance", "volume"} or item.member or (item.project, item.name) not in owners:
            return item
        return replace(item, body={**item.body, "snapshots": await _snapshots(host, item, lacks_member=lacks_member)})

    return list(await asyncio.gather(*map(completed, await _with_stopped_instances(host, listed))))


async def _snapshots(host: Host, item: Item, *, lacks_member: bool) -> Sequence[Mapping[str, Any]]:
    if lacks_member:
        return await offline.snapshots(host, item.project, item.name, item.pool if item.kind == "volume" else "")
    return await _objects(host, item.url(f"{item.path}/snapshots") + "&recursion=1")


async def _with_stopped_instances(host: Host, items: Sequence[Item]) -> list[Item]:
    async def completed(item: Item) -> Item:
        if item.kind != "instance" or not is_unanswered(item.body):
            return item
        return replace(item, body=await offline.stopped_instance(host, item.project, item.body))

    return list(await asyncio.gather(*map(completed, items)))


def _is_downloadable(image: Mapping[str, Any]) -> bool:
    """Return whether the image can be downloaded again from an image server.

    An image that was copied from an Incus server does not count. That server may be unavailable at restore time, for
    example if it is a laptop or this cluster itself.
    """
    return bool(image.get("update_source")) and (image["cached"] or image["update_source"]["protocol"] != "incus")


def _without_downloads(items: Sequence[Item]) -> list[Item]:
    """Omit the images that can be downloaded again, and their aliases."""
    offered = {(one.project, one.name) for one in items if one.kind == "image" and _is_downloadable(one.body)}
    named = ((one, one.body["target"] if one.kind == "image alias" else one.name) for one in items)
    return [one for one, image in named if (one.project, image) not in offered]


async def _project_objects(host: Host, project: Item, pools: Mapping[str, str]) -> list[Item]:
    def has(feature: str) -> bool:
        value = project.body["config"].get(f"features.{feature}", "")
        return project.name == "default" or value.lower() in {"true", "1", "yes", "on"}

    async def lists(asked: Sequence[tuple[str, str]]) -> list[Item]:
        answers = await asyncio.gather(*(_list(host, kind, project.name, path) for kind, path in asked))
        return [one for items in answers for one in items]

    own = [(kind, path) for kind, (path, feature) in _FEATURES.items() if has(feature)]
    for pool, driver in pools.items():
        kind, path = ("bucket", "buckets") if driver == "cephobject" else ("volume", "volumes/custom")
        own += [(kind, f"storage-pools/{pool}/{path}")] if has(f"storage.{kind}s") else []
    found = await lists([*own, ("instance", "instances")])
    return found + await lists([below for one in found for below in _child_collections(one)])


def _child_collections(item: Item) -> list[tuple[str, str]]:
    if item.kind == "network" and item.body["type"] == "ovn":
        return [(kind, f"{item.path}/{kind.replace(' ', '-')}s") for kind in ("forward", "load balancer", "peer")]
    if item.kind == "bucket":
        return [("bucket key", f"{item.path}/keys")]
    return [("record", f"{item.path}/records")] if item.kind == "zone" else []


async def _list(host: Host, kind: str, project: str, collection: str) -> list[Item]:
    """List one API collection, without the NICs that Incus lists as networks and the snapshots listed as volumes."""
    listed = await _objects(host, f"/1.0/{collection}?recursion=1&project={quote(project)}")
    named = [(one.get("name") or one.get("listen_address") or one["fingerprint"], one) for one in listed]
    own = [(name, one) for name, one in named if one.get("managed", "/" not in name or kind == "image alias")]
    return [_with_member(Item(kind, project, collection, name, one)) for name, one in own]


async def _objects(host: Host, url: str) -> list[dict[str, Any]]:
    argv = incusapi.query(url)
    output = (await host.query(argv, timeout=SECONDS)).stdout.strip()
    try:
        return [dict(one) for one in json.loads(output or "[]") or ()]
    except (ValueError, TypeError):
        raise ParseError(host.name, argv, "a list of objects", "(not shown: it may hold secrets)") from None
