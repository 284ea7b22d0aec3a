"""Save the instances, volumes and images of Incus to a repository."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from meshctl.backup.repository import inventory
from meshctl.backup.repository.inventory import Inventory, tags
from meshctl.backup.repository.upload import Part, Upload
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError
from meshctl.services.together import together

from . import catalog, exports, layers
from .catalog import Item
from .permissions import Lock
from .sizes import LOCAL_DRIVERS
from .snapshot_groups import Failures, take_snapshots
from .volumes import OSD_POOL


@dataclass
class _Disk:
    """An RBD image. `facts` is the `Disk` that the worker's tasks take."""

    item: Item
    facts: dict[str, Any]

    @property
    def part(self) -> str:
        return f"{self.item.pool}/{self.facts['name']}"

    def __str__(self) -> str:
        return f"the {self.item} ({self.part})"


@dataclass
class IncusUpload:
    """The steps of one backup. `lock` waits for the cluster lock, which only `snapshot` holds already."""

    upload: Upload
    lock: Lock
    _items: list[Item] = field(default_factory=list)
    _pools: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    _disks: list[_Disk] = field(default_factory=list)
    _local: list[Item] = field(default_factory=list)

    @property
    def _prefix(self) -> str:
        """Incus ignores snapshots called zombie_…, and deletes them with their image."""
        return f"zombie_meshctl-{self.upload.key}_"

    def _parts(self, item: Item) -> list[str]:
        return [f"{item.pool}/{name}" for name in item.images] if item.pool in self._pools else [item.export]

    async def _select(self, cluster: Cluster) -> list[Item]:
        upload, files = self.upload, self.upload.configuration.files
        if catalog.FILE not in files:
            raise HostError(cluster.leader.name, "no instance is saved, because Incus could not list them")
        self._items, self._pools = catalog.decode(files[catalog.FILE]), await catalog.rbd_pools(cluster.leader)
        local = {name for name, driver in (await catalog.drivers(cluster.leader)).items() if driver in LOCAL_DRIVERS}
        saved = {"", *self._pools, *(() if exports.LOCAL in upload.selection.without else local)}
        guests = {one: own for one, own in upload.selection.guests(self._items).items() if one.pool in saved}
        for guest, own in guests.items():
            upload.expect(guest.full_name, [part for one in own if one in guests for part in self._parts(one)])
        excluded = [one for one in self._items if one.images and one.pool in saved and one not in guests]
        excluded = [one for one in excluded if not upload.selection.only or one.full_name in upload.selection.exclude]
        upload.configuration.left_out += [f"the {one}, which is excluded" for one in excluded]
        files[catalog.EXCLUDED] = catalog.encode(excluded)
        self._local = [one for one in guests if one.pool in local]
        return [one for one in guests if one.pool not in local]

    async def snapshot(self, cluster: Cluster) -> None:
        failures = Failures()

        async def take(items: Sequence[Item]) -> None:
            pools = self._pools
            disks = [
                _Disk(one, {"pool": pools[one.pool][OSD_POOL], "name": name}) for one in items for name in one.images
            ]
            self._disks += await self._for_each(
                disks, failures, "take_snapshots", name=self._prefix + self.upload.stamp
            )

        await take_snapshots(cluster.leader, await self._select(cluster), take, failures)
        await self._settle(cluster, failures)

    async def _for_each(self, disks: Sequence[_Disk], failures: Failures, task: str, **arguments: str) -> list[_Disk]:
        """Run a task for all disks, add its results to their facts, and return those for which it has succeeded."""
        team = self.upload.team
        results = await team.call(task, disks=[one.facts for one in disks], **arguments) if disks else []
        for disk, result in zip(disks, results, strict=True):
            disk.facts |= result
            if "error" in result:
                failures[disk.item] = HostError(team.host.name, f"{disk}: {result['error']}")
        return [one for one in disks if "error" not in one.facts]

    async def _settle(self, cluster: Cluster, failures: Failures) -> None:
        """Leave out what has been deleted meanwhile, and raise the other failures."""
        for item in await failures.drop_deleted(self.upload.team.host, cluster.note):
            self._drop(item)
            self._items = [one for one in self._items if one != item]
            self.upload.configuration.files[catalog.FILE] = catalog.encode(self._items)
        failures.raise_all()

    def _drop(self, item: Item) -> None:
        parts, guests = set(self._parts(item)), self.upload.guests
        self.upload.guests = {name: own - parts for name, own in guests.items() if own - parts}
        if not any(one.images and one != item and one.full_name == item.full_name for one in self._items):
            self.upload.guests.pop(item.full_name, None)

    def _parents(self, disk: _Disk) -> dict[str, Any]:
        """Return the earlier snapshots of a disk. After a rename, none is used as it is, because of its old tag."""
        upload, prefix = self.upload, f"{disk.facts['source']}."
        own = {source.removeprefix(prefix): one for source, one in upload.parents.items() if source.startswith(prefix)}
        named = (one for one in own.values() if one.value("disk").partition("@")[0] == disk.facts["name"])
        finished = [one.id for one in named if one.name in upload.inventory.finished]
        return {"stored": {layer: one.id for layer, one in own.items()}, "finished": finished, "tags": upload.tags}

    async def save_disks(self, cluster: Cluster) -> None:
        """Save the largest disks first, so that the hosts finish at about the same time."""
        failures = Failures()
        for disk in self._disks:
            disk.facts |= self._parents(disk)
        disks = await self._for_each(self._disks, failures, "survey_disks", prefix=self._prefix)
        disks.sort(key=lambda one: -one.facts["estimate"])
        self.upload.progress.totals.update({str(one): one.facts["estimate"] for one in disks})
        await together(*(failures.attempt([one.item], self._save(cluster, one)) for one in disks))
        await self._settle(cluster, failures)

    async def _save(self, cluster: Cluster, disk: _Disk) -> None:
        facts, saved = disk.facts, await self.upload.transfer(cluster, str(disk), "save_disk", disk=disk.facts)
        names = {str(layer): name for layer, name, _ in saved["layers"]}
        image = layers.Image(disk.item.pool, facts["name"], facts["id"], facts["size"], "", names)
        snapshots = [*(one for _, _, one in saved["layers"]), saved["id"]]
        self.upload.parts[disk.part] = Part(image.folder, snapshots, (layers.INDEX, json.dumps(asdict(image)).encode()))
        facts |= {"saved": saved["id"], "keep": [saved["base"]]}

    async def compare(self, share: Mapping[str, int], cluster: Cluster) -> None:
        """Compare a share of the skipped data with the disks, and read each disk that differs again."""
        now = await Inventory.read(self.upload.team.first)
        disks = {
            found.id: one for one in self._disks if "saved" in one.facts and (found := now.find(one.facts["saved"]))
        }
        facts = [one.facts | {"saved": saved} for saved, one in disks.items()]
        differing = [disks[one] for one in await self.upload.team.call("compare_disks", disks=facts, **share)]
        for disk in differing:
            del self.upload.parts[disk.part]
            disk.facts |= {"stored": {}, "keep": []}
        await together(*(self._save(cluster, disk) for disk in differing))
        self.upload.stale += map(str, differing)

    async def release(self, cluster: Cluster) -> None:
        """Keep only the RBD snapshots on which the next backup builds."""
        failures, saved = Failures(), [one for one in self._disks if "keep" in one.facts]
        await self._for_each(saved, failures, "remove_snapshots", prefix=self._prefix)
        await failures.drop_deleted(self.upload.team.host, bool)
        for error in failures.values():
            cluster.note(f"an old snapshot stays until the next backup: {error.message}")

    async def save_exports(self, cluster: Cluster) -> None:
        failures = Failures()
        for item in self._local:
            await failures.attempt([item], self._export(cluster, item))
        await self._settle(cluster, failures)

    async def _export(self, cluster: Cluster, item: Item) -> None:
        """Save an export without compression, so that restic uploads only the parts that have changed."""
        host = await exports.host_with_room(cluster, item)
        async with exports.exported(host, item, f"meshctl-{self.upload.key}", "none", self.lock) as file:
            await self._save_stream(cluster, item, host.name, ["cat", file])

    async def _save_stream(self, cluster: Cluster, item: Item, host: str, argv: Sequence[str]) -> None:
        marks = [*self.upload.tags, *tags(source=item.export, created=item.body.get("created_at", ""))]
        saved = await self.upload.transfer(cluster, f"the {item}", "save_stream", host, tags=marks, argv=argv)
        self.upload.parts[item.export] = Part(item.export, [saved["id"]])

    async def save_images(self, cluster: Cluster) -> None:
        """Save the images that the repository lacks. An image never changes."""
        upload, failures = self.upload, Failures()
        holders = await exports.image_holders(cluster)
        for item in (one for one in self._items if one.kind == "image"):
            if (known := upload.parents.get(item.export)) and known.name in upload.inventory.finished:
                upload.parts[item.export] = Part(item.export, [known.id])
            elif host := holders.get(item.name):
                await failures.attempt([item], self._save_stream(cluster, item, host.name, exports.pack_command(item)))
            else:
                failures[item] = exports.without_holder(cluster, item)
            if item.export in upload.parts:
                upload.expect(inventory.IMAGES, [item.export])
        await self._settle(cluster, failures)
