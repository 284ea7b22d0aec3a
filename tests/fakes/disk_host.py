"""A host with disks, for tests of what makes OSDs on them."""

import json
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from meshctl.host.base import text
from meshctl.host.fake import Answer
from meshctl.roles.ceph_osd.purge import ENV_DIRECTORY
from meshctl.roles.ceph_osd.role import VOLUME
from tests.fakes.ceph import FSID, UUID, CephHost
from tests.fakes.disk_facts import label, told, volume

DATA = Path(__file__).parents[1] / "roles/ceph_osd/data"
READY = {"ceph_fsid": FSID, "mkfs_done": "yes", "ready": "ready"}


@dataclass
class DiskHost(CephHost):
    """A host with disks: path → what is on it (a BlueStore label, a signature, LVM's OSD)."""

    labels: dict[str, dict[str, Any]] = field(default_factory=dict)
    signatures: dict[str, str] = field(default_factory=dict)
    heads: dict[str, bytes] = field(default_factory=dict)
    behind: set[str] = field(default_factory=set)
    """Disks with something behind their first 4 KiB."""
    volumes: dict[str, str] = field(default_factory=dict)
    """The lines of `pvs` about disks that have LVM but no tagged OSD."""
    lvm: bool = False
    broken: bool = False
    gone: set[str] = field(default_factory=set)
    """Disks that are not there."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.files["/proc/meminfo"] = text((DATA / "meminfo").read_text())

    async def until(
        self,
        what: str,
        probe: Callable[[], Awaitable[str]],
        *,
        timeout: float,  # noqa: ASYNC109  (contract of Host)
        every: float = 0.2,
    ) -> None:
        """Nothing gets better by waiting here."""
        await super().until(what, probe, timeout=min(timeout, 0.05), every=min(every, 0.001))

    def _lookup(self, argv: Sequence[str]) -> Answer:
        line = " ".join(argv)
        if argv[0] in {"dmsetup", "ceph-volume"}:
            return self._volume(argv) if argv[0] == "ceph-volume" else Answer("", 0 if self.lvm else 1)
        if argv[:3] == ["sh", "-s", "--"]:
            return Answer("".join(map(self._look, argv[3:])))
        if argv[0] != "sh" or argv[3:4] == ["smart"]:
            return super()._lookup(argv)
        if ENV_DIRECTORY in line and "flock" not in line:
            if "umount" not in line:
                return self._records()
            self.files.pop(argv[-1], None)
            return Answer()
        return self._script(argv[3], list(argv[4:]))

    def _script(self, name: str, words: list[str]) -> Answer:
        """What a script that was given this name does with these arguments."""
        if name in {"unmap", "wait-for-disk"}:
            return Answer()
        if words[0] in self.volumes:
            assert VOLUME not in words, "ceph-volume refuses a disk with LVM"
            del self.volumes[words[0]]
            return Answer()
        if name == "locked":
            return self._volume(words[1:])
        if VOLUME not in words:
            return self._wipe(words[0])
        if words[1] != "env":
            self.world.on_osd_destroy_actual(json.loads(words[1]))
        return self._volume(words[words.index(VOLUME) :])

    def _records(self) -> Answer:
        envs = {path: file for path, file in self.files.items() if path.startswith(f"{ENV_DIRECTORY}/")}
        raw = [
            f"raw {Path(path).stem} {file.content.decode().strip().partition('=')[2]}" for path, file in envs.items()
        ]
        units = [unit.removesuffix(".service").partition("@lvm-")[2] for unit in self.enabled if "@lvm-" in unit]
        return Answer("\n".join([*raw, *(f"lvm {unit.replace('-', ' ', 1)}" for unit in units)]))

    def _look(self, path: str) -> str:
        if path in self.gone:
            return f"\n@@ disk {path}\n{path}\nmissing\n"
        if path in self.volumes:
            return told(path, signatures=["LVM2_member"], volumes=self.volumes[path])
        signatures = [self.signatures[path]] if path in self.signatures else []
        said = dict(self.labels.get(path, {}))
        uuid, behind = said.pop("osd_uuid", ""), "data" if path in self.behind else "nothing"
        if not uuid:
            return told(path, self.heads.get(path, bytes(4096)), signatures=signatures, behind=behind)
        if signatures == ["LVM2_member"]:
            return told(path, signatures=signatures, volumes=volume(uuid, said["ceph_fsid"], int(said["whoami"])))
        return told(path, label(uuid, **said), signatures=signatures)

    def _wipe(self, path: str) -> Answer:
        if path not in self.labels:
            del self.signatures[path]
            return Answer()
        if self.labels[path].get("ready") != "ready":
            del self.labels[path]
            self.signatures.pop(path, None)
        return Answer()

    def _volume(self, argv: Sequence[str]) -> Answer:
        kind, verb = argv[1], argv[2]
        path = argv[argv.index("--data") + 1] if "--data" in argv else argv[-1]
        if argv[-1] == "json":  # all disks
            raw = {
                label["osd_uuid"]: {"device_db" if "kind" in label else "device": path}
                for path, label in self.labels.items()
            }
            return Answer(json.dumps(raw if kind == "raw" else {}))
        if verb == "zap":
            del self.labels[path], self.signatures[path]
        if verb == "activate":
            self.active.add(f"ceph-osd@{argv[3]}.service")
            self.started(f"ceph-osd@{argv[3]}.service")
        if verb == "prepare":
            if self.broken:
                return Answer("", 1, "RuntimeError: no such luck")
            assert path not in self.labels, "an OSD would be overwritten"
            osd = next(n for n in range(9) if n not in [known["osd"] for known in self.world.osds.values()])
            if "--osd-id" in argv:
                osd = int(argv[-1])
                del self.world.osds[f"destroyed {osd}"]
            self.put_osd(path, osd, lvm=kind == "lvm")
        return Answer()

    def put_osd(self, path: str, osd: int, *, lvm: bool = False, **other: str) -> None:
        """Let there be a finished OSD that has not been started yet."""
        self.world.hosts[osd] = self.name
        self.labels[path] = {
            "osd_uuid": self.world.add_osd(osd, up=False, new=True),
            "whoami": str(osd),
            **READY,
            **other,
        }
        self.signatures[path] = "LVM2_member" if lvm else "ceph_bluestore"

    def die(self, osd: int) -> None:
        """The disk of an OSD dies, and an empty one is in its place."""
        self.labels.clear()
        self.signatures.clear()
        self.active.discard(f"ceph-osd@{osd}.service")
        self.world.osds[UUID.format(osd)]["up"] = 0
        self.world.config[f"osd.{osd}", "osd_mclock_max_capacity_iops_hdd"] = "123"
