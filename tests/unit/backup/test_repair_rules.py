"""The files of a repository that `repository repair` deletes or sets aside, and the order of its steps."""

import base64
import hashlib
from dataclasses import dataclass, field

import pytest

from meshctl.backup.envelope import DamagedError
from meshctl.backup.repository import upkeep
from meshctl.backup.repository.inventory import Snapshot, record_tags, tags
from meshctl.backup.repository.workers import TaskError
from meshctl.backup.worker import damage, events, repository_files
from meshctl.backup.worker.restic import ResticError
from meshctl.errors import HostError
from tests.fakes.worker import FakeWorker

PACK, OTHER_PACK = "ab" + "1" * 62, "cd" + "2" * 62
SERVER = "rest:http://nas"
READING = {
    "version",
    "unlock",
    "list_snapshots",
    "check_data",
    "find_packs",
    "find_damaged",
    "list --no-lock snapshots",
}
MARK = {"id": "f" * 64, "tags": ["cluster=home", f"damaged={PACK[:8]}"]}


def worker_for(location="/backup", *, error="", packs=(), present=(), snapshots=(), unreadable=()):
    """Return a worker whose check finds `error` and the damaged `packs`, of which the destination has `present`."""
    worker = FakeWorker(location).on("*").on("version", b"restic 0.18.0")
    worker.on("list_snapshots", (snapshots, unreadable)).on("find_packs", present).on("find_damaged", [])
    worker.on("set_aside_unreadable_packs", lambda _access, packs: [f"{pack}.damaged" for pack in packs])
    return worker.on("check_data", {"error": error, "packs": packs, "blobs": []})


def changes(worker):
    return [request for request in worker.requests if request not in READING]


async def test_an_intact_repository_is_read_whole_without_the_cache_and_not_changed():
    worker = worker_for()
    assert await upkeep.repair(worker) == upkeep.Repaired([], None, [])
    assert worker.requests == ["unlock", "list_snapshots", "check_data"]
    assert worker.arguments["list_snapshots"] == {"cached": False}
    assert worker.arguments["check_data"] == {"part": 0, "parts": 1, "cached": False}


@pytest.mark.parametrize(
    ("packs", "present", "steps"),
    [
        ([PACK[:8]], [PACK], ["set_aside_unreadable_packs", "store_file", "salvage_packs", "repair index"]),
        ([PACK[:8]], [], ["set_aside_unreadable_packs", "store_file", "repair index"]),
        ([], [], ["repair index", "store_file", "repair index"]),
    ],
    ids=["a damaged pack", "a missing pack", "a damaged index"],
)
async def test_a_repair_is_recorded_before_data_is_removed(packs, present, steps):
    worker = worker_for(error="check failed", packs=packs, present=present)
    repaired = await upkeep.repair(worker)
    assert changes(worker) == steps
    assert worker.arguments["store_file"]["tags"][-1] == "repair=1"
    assert repaired.remaining.message == "check failed"


async def test_packs_that_are_known_to_be_damaged_are_set_aside_first_and_their_mark_is_deleted():
    worker = worker_for(error="check failed", packs=[OTHER_PACK[:8]], snapshots=[MARK])
    assert (await upkeep.repair(worker)).set_aside == [f"{PACK[:8]}.damaged", f"{OTHER_PACK[:8]}.damaged"]
    assert changes(worker)[-1] == f"forget {MARK['id'][:16]}"


async def test_a_guest_whose_snapshot_is_missing_is_named_as_lost():
    parts = record_tags({"web": ["0" * 16]}, whole=True, complete=True)
    record = {"id": "e" * 64, "tags": [*tags(cluster="home", run="20260101T020000Z"), *parts]}
    assert (await upkeep.repair(worker_for(snapshots=[record]))).lost == ["web (2026-01-01T02:00:00Z)"]


async def test_no_file_is_set_aside_on_a_server():
    worker = worker_for(SERVER, error="check failed", packs=[PACK[:8]])
    assert (await upkeep.repair(worker)).set_aside == []


async def test_an_old_restic_is_refused_only_for_a_pack_that_it_would_have_to_salvage():
    worker = worker_for(error="check failed", packs=[PACK[:8]]).on("version", b"restic 0.14.0")
    await upkeep.repair(worker)
    with pytest.raises(HostError, match=r"restic 0\.17 or later"):
        await upkeep.repair(worker.on("find_packs", [PACK]))


async def test_an_unreadable_snapshot_is_removed_only_from_a_directory():
    worker = worker_for(unreadable=[PACK])
    await upkeep.repair(worker)
    assert worker.arguments["remove_damaged_snapshots"] == {"snapshots": [PACK]}
    with pytest.raises(DamagedError, match=f"snapshots/{PACK}"):
        await upkeep.repair(worker_for(SERVER, unreadable=[PACK]))


@pytest.mark.parametrize(
    ("message", "error", "text"),
    [(f"Load(<data/{PACK[:8]}> failed", DamagedError, f": data/ab/{PACK}$"), ("no space left", TaskError, "no space")],
)
async def test_a_failed_salvage_names_only_the_packs_that_cannot_be_read(message, error, text):
    worker = worker_for(error="check failed", packs=[PACK[:8]], present=[PACK, OTHER_PACK])
    with pytest.raises(error, match=text):
        await upkeep.repair(worker.on("salvage_packs", TaskError("node1", message)))


async def test_a_snapshot_that_the_destination_keeps_is_an_error():
    worker = worker_for().on("list --no-lock snapshots", f"{PACK}\n".encode())
    await upkeep.forget(worker, [Snapshot(OTHER_PACK, "deleted", [])])
    with pytest.raises(HostError, match="does not delete old backups"):
        await upkeep.forget(worker, [Snapshot(PACK, "kept", [])])


# The tasks of the worker


@dataclass
class Restic:
    """A restic that decrypts an index only if the repository's `config` is `right`."""

    environment: dict = field(default_factory=dict)

    def run(self, *_words):
        with open(f"{self.environment['RESTIC_REPOSITORY']}/config") as config:  # noqa: PTH123  (a string)
            if config.read() != "right":
                raise ResticError("restic cat failed", "ciphertext verification failed")


@pytest.fixture
def root(tmp_path):
    return tmp_path / "repository"


@pytest.fixture
def restic(root):
    return Restic({"RESTIC_REPOSITORY": str(root)})


def write(directory, content, *, state="intact"):
    """Write a file that is named by the checksum of its content, and return its name."""
    file = directory / hashlib.sha256(content).hexdigest()
    directory.mkdir(parents=True, exist_ok=True)
    if state == "unreadable":
        file.symlink_to("/proc/self/mem")  # Reading its first bytes fails with EIO, like a bad sector.
    else:
        file.write_bytes(content if state == "intact" else b"damaged")
    return file.name


def names(directory):
    """Return the names of the files, without the time at which one was set aside."""
    return sorted(file.name.partition("-")[0] for file in directory.iterdir())


def test_a_damaged_snapshot_is_deleted_an_unreadable_one_is_set_aside_and_an_intact_one_stays(root, restic):
    states = ("damaged", "unreadable", "intact")
    _, unreadable, intact = snapshots = [write(root / "snapshots", state.encode() * 2, state=state) for state in states]
    with pytest.raises(events.TaskError, match="its checksum is right"):
        damage.remove_damaged_snapshots(restic, snapshots)
    assert names(root / "snapshots") == sorted([f"{unreadable}.damaged", intact])


@pytest.mark.parametrize(("state", "suffix"), [("damaged", ""), ("unreadable", ".damaged")])
def test_only_a_pack_that_the_disk_cannot_read_is_set_aside_and_only_once(root, restic, state, suffix):
    directory = root / "data" / hashlib.sha256(b"pack").hexdigest()[:2]
    pack = write(directory, b"pack", state=state)
    counts = [len(repository_files.set_aside_unreadable_packs(restic, [pack[:8]])) for _ in range(2)]
    assert (names(directory), counts) == ([pack + suffix], [int(bool(suffix)), 0])


def test_only_a_store_that_exists_is_set_aside(root, restic):
    (root / "meshctl-key").mkdir(parents=True)
    counts = [len(repository_files.set_aside_store(restic, "meshctl-key")) for _ in range(2)]
    assert (names(root), counts) == (["meshctl"], [1, 0])


def spare_files(config):
    files = {"config": config, f"keys/{hashlib.sha256(b'spare').hexdigest()}": b"spare"}
    return {path: base64.b64encode(content).decode() for path, content in files.items()}


def test_the_spare_files_replace_only_config_and_the_damaged_keys(root, restic):
    write(root / "index", b"index")
    intact, damaged = write(root / "keys", b"other key"), write(root / "keys", b"key", state="damaged")
    (root / "config").write_text("damaged")
    assert repository_files.put_back_key_files(restic, spare_files(b"right"))
    assert names(root / "keys") == sorted([intact, f"{damaged}.damaged", hashlib.sha256(b"spare").hexdigest()])
    assert (names(root), (root / "config").read_text()) == (["config", "config.damaged", "index", "keys"], "right")


@pytest.mark.parametrize(("config", "index"), [(b"of another repository", "intact"), (b"right", "damaged")])
def test_spare_files_are_not_written_without_proof_that_they_fit(root, restic, config, index):
    write(root / "index", b"index", state=index)
    assert not repository_files.put_back_key_files(restic, spare_files(config))
    assert names(root) == ["index"]
