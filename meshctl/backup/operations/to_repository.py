"""The `backup` command for a repository. It holds the cluster lock only while it takes snapshots."""

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import Any

from meshctl.backup import cephfs, s3
from meshctl.backup.archives import series
from meshctl.backup.archives.archive import Contents
from meshctl.backup.envelope import DamagedError, Envelope
from meshctl.backup.incus import catalog, exports
from meshctl.backup.incus.to_repository import IncusUpload
from meshctl.backup.repository import checking, configuration, keys, retention, spare, upkeep
from meshctl.backup.repository.access import Access
from meshctl.backup.repository.inventory import IMAGES, Inventory, record_tags
from meshctl.backup.repository.state import Publisher
from meshctl.backup.repository.team import Team
from meshctl.backup.repository.upload import Upload
from meshctl.backup.restore_marks import CEPHFS, S3
from meshctl.backup.selection import Selection
from meshctl.contract.cluster import Cluster
from meshctl.engine.events import Report, Step
from meshctl.engine.steps import for_cluster, role_step, with_healing
from meshctl.errors import HostError, LockedError, UsageError
from meshctl.host import clusterlock
from meshctl.host.wait import until
from meshctl.operations.operation import Operation, Parts, Session
from meshctl.secrets import encrypt_secret
from meshctl.topology.timers import Retention

from .collecting import collect_steps, contents_json, manifest, topology_piece
from .reaching import install_restic

_REPLACED = frozenset({"incus.volumes", "incus.local", "incus.images", f"ceph_fs.{CEPHFS}", f"ceph_gateway.{S3}"})
"""The steps of an archive whose data the hosts write to a repository themselves."""
_LOCK_WAIT = 3600


@dataclass
class BackupToRepository(Operation):
    """The operation that writes one backup. After the run, `contents` is its manifest if it has been recorded."""

    access: Access
    envelope: Envelope
    selection: Selection = field(default_factory=Selection)
    keep: Retention | None = None
    check: int = 0
    """The percentage of the repository that is read back."""
    standstill: bool = False
    manual: bool = False
    """Whether the owner has asked for this one backup, which a later one of its day must not displace."""
    may_start_anew: bool = False
    """Whether a repository is created although the one that the cluster wrote there is gone."""
    changes_password: bool = False
    """Whether the password is still to be replaced."""
    contents: Contents | None = None
    upload: Upload | None = None
    saved: Collection[str] = ()

    changes = False  # It takes the lock itself.

    async def run(self, session: Session) -> Report:
        cluster, seal = session.cluster, self.envelope.seal
        self.contents, self.saved = None, ()
        if seal.identity:
            seal.decrypt(encrypt_secret(b"", seal.recipients), "a backup for secrets.age_recipients")
        await install_restic(cluster, self.access, session.lock)
        async with AsyncExitStack() as stack:
            await (team := Team(cluster.hosts, self.access)).start(stack, resumed=session.resumed)
            inventory = await team.open(cluster.topology.cluster, seal, may_start_anew=self.may_start_anew)
            if self.changes_password:
                await team.change_password(seal)
                self.changes_password = False
            stamp = series.stamp_of(await team.now())
            self.upload = upload = Upload(team, cluster.topology.cluster, stamp, self.selection, inventory)
            publisher = Publisher(lambda: team.host, self.access.key)
            await stack.enter_async_context(publisher.running(upload.progress))
            return await _Run(self, session, upload, publisher).run()

    def as_json(self) -> dict[str, Any]:
        read, added = (self.upload.read, self.upload.added) if self.upload else (0, 0)
        return contents_json(self.contents, str(self.access), added) | {"read": read, "guests": sorted(self.saved)}


class _Run:
    """The steps of a backup to an open repository. A failed step does not keep the later ones from running."""

    def __init__(self, backup: BackupToRepository, session: Session, upload: Upload, publisher: Publisher) -> None:
        self._backup, self._session, self._upload, self._publisher = backup, session, upload, publisher
        self._incus = IncusUpload(upload, self._lock_when_free)
        shares = round(100 / (backup.check or 100))
        self._share = {"part": publisher.state.checks % shares, "parts": shares}
        upload.share = self._share if backup.check else None

    def _step(self, name: str, work: Callable[[Cluster], Awaitable[None]]) -> list[Step]:
        step = role_step("backup", name, self._session.cluster.first_node, for_cluster(work))
        return [with_healing(replace(step, role=name))]

    def _locked_parts(self) -> list[list[Step]]:
        cluster, upload = self._session.cluster, self._upload
        nodes = [node for node in cluster.topology.nodes if node.name in cluster.hosts]
        collecting = collect_steps(
            self._session.roles,
            nodes,
            upload.configuration,
            standstill=self._backup.standstill,
            volumes=series.Entry(upload.cluster, upload.stamp, volumes=True),
            selection=upload.selection,
            omit=_REPLACED,
        )
        return [collecting, self._step("snapshots", self._incus.snapshot)]

    def _unlocked_parts(self) -> list[list[Step]]:
        backup, upload, incus = self._backup, self._upload, self._incus
        kinds: dict[str, Callable[[Cluster], Awaitable[None]]] = {
            "disks": incus.save_disks,
            exports.LOCAL: incus.save_exports,
            exports.IMAGES: incus.save_images,
            CEPHFS: partial(cephfs.save_to_repository, upload),
            S3: partial(s3.save_to_repository, upload),
        }
        omitted = set(upload.selection.without)
        if upload.selection.only:
            omitted.add(exports.IMAGES)
        saving = [step for kind, save in kinds.items() if kind not in omitted for step in self._step(kind, save)]
        parts = [self._step("spare", self._keep_spare), self._step("resume", self._resume), saving]
        if backup.check:
            parts.append(self._step("compare", self._compare))
        parts += [self._step("record", self._record), self._step("release", incus.release)]
        if backup.check or upload.inventory.marks_of_damage or upload.inventory.unreadable:
            parts.append(self._step("check", self._check))
        if backup.keep:
            parts.append(self._step("prune", partial(self._prune, backup.keep)))
        return parts

    async def run(self) -> Report:
        await self._upload.configuration.add(topology_piece(self._session.cluster.topology))
        locked, unlocked = self._locked_parts(), self._unlocked_parts()
        async with self._session.lock() as lease:
            self._parts = Parts(self._session, [*locked, *unlocked])
            await self._parts.despite_failures(locked)
        await self._parts.despite_failures(unlocked)
        lost = (
            f"{one.name} did not write all its share: {one.failure.message}"
            for one in self._upload.team.workers
            if one.failure
        )
        self._parts.notes |= dict.fromkeys(lost if self._backup.contents else ())
        return replace(self._parts.end(), stopped=lease and lease.lost)

    @asynccontextmanager
    async def _lock_when_free(self) -> AsyncIterator[None]:
        async def attempt() -> str:
            try:
                await stack.enter_async_context(self._session.lock())
            except LockedError as error:
                return error.message
            return ""

        async with AsyncExitStack() as stack:
            await until("the cluster lock", attempt, timeout=_LOCK_WAIT, every=10)
            yield

    async def _keep_spare(self, _cluster: Cluster) -> None:
        team = self._upload.team
        await spare.keep_spare(team.first, team.host, self._backup.envelope.seal.recipients)

    async def _resume(self, cluster: Cluster) -> None:
        """Add what an interrupted run has uploaded to the index. restic itself does that only every ten minutes."""
        if self._publisher.state.unfinished:
            for worker in self._upload.team.workers:
                with suppress(HostError):  # Only its own host can tell that a recent lock is stale, if it still runs.
                    await worker.restic("unlock")
            try:
                await keys.repair_index(self._upload.team.first)
            except HostError as error:
                if not re.search(r"\b403\b", error.message):  # An append-only server has taken the new index.
                    cluster.note(f"up to ten minutes of the interrupted backup are uploaded again: {error.message}")
        await self._publish_guests((), unfinished=True)

    async def _publish_guests(self, saved: Collection[str], *, unfinished: bool) -> None:
        upload, before = self._upload, self._publisher.state.guests
        now = round(datetime.fromisoformat(upload.stamp).timestamp())
        times = {name: now if name in saved else before.get(name, now) for name in upload.guests if name != IMAGES}
        listed_all = (
            self._backup.contents and not upload.selection.only and catalog.EXCLUDED in upload.configuration.files
        )
        guests = times if listed_all else {**before, **times}
        never_saved = self._publisher.state.without_backup(guests.keys() - {*saved})
        await self._publisher.update(guests=guests, never_saved=never_saved, unfinished=unfinished)

    async def _compare(self, cluster: Cluster) -> None:
        """Compare the disks, and report all stale data. File systems and buckets are compared while they are saved."""
        await self._incus.compare(self._share, cluster)
        if stale := ", ".join(self._upload.stale):
            message = f"earlier backups of {stale} lack changes; this one has read all again"
            raise HostError(self._upload.team.host.name, message, advice="Run a deep scrub, and report this fault.")

    async def _record(self, cluster: Cluster) -> None:
        """Write the record twice, so that one damaged file does not cost all guests this backup."""
        backup, upload, selection = self._backup, self._upload, self._upload.selection
        if unknown := ", ".join(sorted({*selection.exclude} - selection.seen)):
            cluster.note(f"these are excluded, but do not exist: {unknown}")
        guests = upload.index_saved_guests(await Inventory.read(upload.team.first))
        contents = self._manifest(cluster, guests)
        if selection.only and not guests:
            known = ", ".join(sorted(selection.seen))
            raise UsageError(f"nothing was saved for {', '.join(selection.only)}", advice=f"The cluster has: {known}.")
        marks = record_tags(guests, whole=not selection.only, complete=not contents.missing, manual=backup.manual)
        tags = [*upload.tags, *marks]
        copies = [await asyncio.to_thread(upload.configuration.seal, contents, backup.envelope) for _ in range(2)]
        for sealed in copies:
            upload.added += (await upload.team.first.store(tags, configuration.FILE, sealed))["added"]
            backup.contents, backup.saved = contents, guests.keys() - {IMAGES}
        await self._publish_guests(guests, unfinished=guests.keys() != upload.guests.keys())

    def _manifest(self, cluster: Cluster, saved: Collection[str]) -> Contents:
        """List what is missing. A comparison that has failed concerns earlier backups, unless a guest is unsaved."""
        upload = self._upload
        results = [one for one in self._parts.results if one.step.role not in {"spare", "resume", "compare"}]
        contents = manifest(cluster, upload.configuration, results)
        unsaved = sorted(name or "the images" for name in {*upload.guests, *upload.selection.only} - {*saved})
        missing = contents.missing
        if unsaved:
            missing = (f"no backup of {', '.join(unsaved)}", *missing)
        at = f"{datetime.fromisoformat(upload.stamp):%Y-%m-%d %H:%M:%S} UTC"
        return replace(contents, stamp=upload.stamp, at=at, missing=missing)

    async def _check(self, _cluster: Cluster) -> None:
        """Read this run's share back. A run without one still fails while known damage is not repaired."""
        inventory = await Inventory.read(worker := self._upload.team.first)
        try:
            await checking.check(worker, inventory, **(self._upload.share or checking.SMALLEST_SHARE))
        except DamagedError:
            await self._count_check()
            raise
        await self._count_check()
        if not inventory.damaged_packs:
            with suppress(HostError):  # On an append-only destination, the mark stays until the owner's next repair.
                await upkeep.forget(worker, inventory.marks_of_damage)

    async def _count_check(self) -> None:
        if self._backup.check:
            await self._publisher.update(checks=self._publisher.state.checks + 1)

    async def _prune(self, keep: Retention, cluster: Cluster) -> None:
        team = self._upload.team
        contents = self._backup.contents
        if contents is None or contents.missing or not all(one.state.good for one in self._parts.results):
            cluster.note("no old backup was deleted, because this run has failed in part")
        elif await clusterlock.look(team.host):
            cluster.note("no old backup was deleted, because another run holds the lock and may be restoring one")
        elif surplus := retention.surplus(await Inventory.read(team.first), keep, await team.now()):
            await upkeep.prune(team.first, surplus)
