"""Incus' objects as its API has them, in an order in which they can be made."""

import asyncio
import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any
from urllib.parse import quote

from meshctl.contract.backup import SECONDS
from meshctl.errors import ParseError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi

FILE = "incus/objects.json"

_KINDS = ("group", "project", "ACL", "zone", "record", "network", "forward", "load balancer", "volume", "profile")
_FEATURES = {
    "ACL": ("network-acls", "networks"),
    "zone": ("network-zones", "networks.zones"),
    "network": ("networks", "networks"),
    "profile": ("profiles", "profiles"),
}
"""Collections, and the feature without which a project only sees those of `default`."""
_SUFFIXES = {"filesystem": "", "block": ".block", "iso": ".iso"}


@dataclass(frozen=True, slots=True)
class Item:
    """One object."""

    kind: str
    project: str
    collection: str
    """Below /1.0."""
    name: str
    body: Mapping[str, Any] = field(compare=False, repr=False)

    def __str__(self) -> str:
        return f"{self.kind} {self.full_name}"

    @property
    def full_name(self) -> str:
        """As an operator names it."""
        return f"{self.project}/{self.name}".removeprefix("default/")

    @property
    def path(self) -> str:
        """Below /1.0."""
        return f"{self.collection}/{quote(self.name, safe='')}"

    def url(self, path: str) -> str:
        """Of a path in its project."""
        return f"/1.0/{path}?project={quote(self.project)}"

    @property
    def pool(self) -> str:
        """Where its data is; "" also for an instance whose member is offline."""
        if self.kind == "volume":
            return self.collection.split("/")[1]
        devices = self.body.get("expanded_devices") or {}
        return next((str(one.get("pool", "")) for one in devices.values() if one.get("path") == "/"), "")

    @property
    def images(self) -> list[str]:
        """What its data is called on Ceph (CephGetRBDImageName in Incus); nothing where it has none."""
        name = f"{self.project}_{self.name}"
        if self.kind == "volume":
            return [f"custom_{name}{_SUFFIXES[self.body['content_type']]}"]
        if self.kind != "instance":
            return []
        image = f"{self.body['type']}_{self.name if self.project == 'default' else name}"
        return [image] if self.body["type"] == "container" else [image, f"{image}.block"]


def encode(items: Sequence[Item]) -> bytes:
    """As the archive has them."""
    return json.dumps([asdict(one) for one in items], indent=1).encode()


def decode(content: bytes) -> list[Item]:
    """What `encode` made."""
    return [Item(**one) for one in json.loads(content)]


async def rbd_pools(host: Host) -> dict[str, Mapping[str, str]]:
    """The settings of the pools on this cluster's Ceph, by name."""
    pools = (await incusapi.read(host, incusapi.POOLS, incusapi.pools)).values()
    return {one.name: one.config for one in pools if one.config.get("ceph.cluster_name") == "ceph"}


async def look(host: Host) -> list[Item]:
    """All of them. Needs a quorum."""
    groups, projects, pools = await asyncio.gather(
        _list(host, "group", "default", "cluster/groups"),
        _list(host, "project", "default", "projects"),
        incusapi.read(host, incusapi.POOLS, incusapi.pools),
    )
    found = [*groups, *projects]
    for project in projects:
        found += await _within(host, project, list(pools))
    return sorted(dict.fromkeys(found), key=lambda one: (*_KINDS, "instance").index(one.kind))


async def _within(host: Host, project: Item, pools: Sequence[str]) -> list[Item]:
    def has(feature: str) -> bool:
        value = project.body["config"].get(f"features.{feature}", "")
        return project.name == "default" or value.lower() in {"true", "1", "yes", "on"}

    async def lists(asked: Sequence[tuple[str, str]]) -> list[Item]:
        answers = await asyncio.gather(*(_list(host, kind, project.name, path) for kind, path in asked))
        return [one for items in answers for one in items]

    own = [(kind, path) for kind, (path, feature) in _FEATURES.items() if has(feature)]
    own += [("volume", f"storage-pools/{pool}/volumes/custom") for pool in pools if has("storage.volumes")]
    found = await lists([*own, ("instance", "instances")])
    return found + await lists([below for one in found for below in _below(one)])


def _below(item: Item) -> list[tuple[str, str]]:
    if item.kind == "network" and item.body["type"] == "ovn":
        return [("forward", f"{item.path}/forwards"), ("load balancer", f"{item.path}/load-balancers")]
    return [("record", f"{item.path}/records")] if item.kind == "zone" else []


async def _list(host: Host, kind: str, project: str, collection: str) -> list[Item]:
    """Without NICs, which are listed as networks, and snapshots, which are listed as volumes."""
    argv = incusapi.query(f"/1.0/{collection}?recursion=1&project={quote(project)}")
    told = (await host.query(argv, timeout=SECONDS)).stdout.strip()
    try:
        named = [(one.get("name") or one["listen_address"], one) for one in json.loads(told or "[]") or ()]
    except (ValueError, KeyError, AttributeError):
        raise ParseError(host.name, argv, "a list of objects", "(not shown: it may hold secrets)") from None
    return [Item(kind, project, collection, name, one) for name, one in named if one.get("managed", "/" not in name)]
