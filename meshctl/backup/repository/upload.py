"""The state of one backup to a repository, which the steps for the kinds of data share."""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from meshctl.backup.archives import streams
from meshctl.backup.selection import Selection
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError

from .configuration import Configuration
from .inventory import Inventory, Snapshot, tags
from .progress import Progress
from .stored import SNAPSHOTS
from .team import Team


@dataclass(frozen=True)
class Part:
    """The snapshots that take the place of a directory of an archive, and the name and content of its index file."""

    directory: str
    snapshots: Sequence[str]
    index: tuple[str, bytes] = streams.WHOLE


@dataclass
class Upload:
    """`guests` names the parts that each guest needs. A guest counts only if `parts` has all of them."""

    team: Team
    cluster: str
    stamp: str
    selection: Selection
    inventory: Inventory = field(default_factory=lambda: Inventory({}))
    configuration: Configuration = field(default_factory=Configuration)
    progress: Progress = field(default_factory=lambda: Progress(bool))
    guests: dict[str, set[str]] = field(default_factory=dict)
    parts: dict[str, Part] = field(default_factory=dict)
    share: Mapping[str, int] | None = None
    """The `part` of the skipped data that is compared with its source, and the number of `parts`."""
    stale: list[str] = field(default_factory=list)
    """The sources whose skipped data has differed in that comparison, and which were therefore read again."""
    read: int = 0
    added: int = 0

    @property
    def key(self) -> str:
        return self.team.workers[0].access.key

    @property
    def tags(self) -> list[str]:
        return tags(cluster=self.cluster, run=self.stamp, repairs=self.inventory.repairs)

    @cached_property
    def parents(self) -> Mapping[str, Snapshot]:
        """The newest snapshot of each source on which this backup may build."""
        repairs = str(self.inventory.repairs)
        return {one.value("source"): one for one in self.inventory.tagged("source") if one.value("repairs") == repairs}

    def expect(self, guest: str, parts: Collection[str]) -> None:
        self.guests.setdefault(guest, set()).update(parts)

    def select(self, kind: str, names: Collection[str]) -> list[str]:
        """Return the file systems or buckets that are selected, and expect them."""
        for name in (chosen := [name for name in names if self.selection.has(f"{kind}:{name}")]):
            self.expect(f"{kind}:{name}", [f"{kind}/{name}"])
        excluded = (name for name in names if name not in chosen and not self.selection.only)
        self.configuration.left_out += [f"{kind}:{name}, which is excluded" for name in excluded]
        return chosen

    async def transfer(self, cluster: Cluster, what: str, task: str, host: str = "", /, **arguments: Any) -> Any:
        """Run a task that writes snapshots, and count its bytes. Raises HostError, whose message begins with `what`."""
        listen = self.progress.listener(what)

        def show(event: Mapping[str, Any]) -> None:
            self.progress.show = cluster.progress
            listen(event)

        try:
            result = await self.team.transfer(task, show, host, arguments)
        except HostError as error:
            if any(error is one.failure for one in self.team.workers) and not host:
                raise
            raise HostError(error.host, f"{what}: {error.message}", advice=error.advice) from None
        finally:
            self.progress.finish(what)
        for one in result if isinstance(result, list) else [result]:
            self.read, self.added = self.read + one.get("read", 0), self.added + one["added"]
            if one.get("stale"):
                self.stale.append(what)
        return result

    def index_saved_guests(self, now: Inventory) -> dict[str, list[str]]:
        """Add the index files of each guest whose snapshots all exist, and return the names of those snapshots."""
        found = {name: list(map(now.find, part.snapshots)) for name, part in self.parts.items()}
        present = {name: [one.name for one in own if one] for name, own in found.items() if all(own)}
        saved = {guest: sorted(names) for guest, names in self.guests.items() if names <= present.keys()}
        parts, files = {name: self.parts[name] for names in saved.values() for name in names}, self.configuration.files
        files |= {f"{part.directory}/{part.index[0]}": part.index[1] for part in parts.values()}
        files[SNAPSHOTS] = json.dumps({part.directory: present[name] for name, part in parts.items()}).encode()
        return {guest: [one for name in names for one in present[name]] for guest, names in saved.items()}
