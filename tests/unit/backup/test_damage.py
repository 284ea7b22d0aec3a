"""One file of each kind in a repository is damaged, truncated or deleted. $SEED chooses the files and the places.

Every reading command then returns the right bytes or fails, and `repair` ends with a repository that works.
Three successive seeds try each way on each kind.
"""

import asyncio
import io
import os
import random
import re
import shutil
import tarfile

import pytest

from meshctl.backup.operations.reaching import open_repository
from meshctl.backup.repository.access import access_for
from meshctl.backup.repository.choosing import Choice
from meshctl.errors import MeshctlError
from meshctl.operations.operator import Operator
from tests.fakes.repository import Repository, ext4_image, is_old_restic, overwrite

pytestmark = [pytest.mark.needs("restic"), pytest.mark.usefixtures("fuse")]

SEED = int(os.environ.get("SEED", "1"))
WAYS = ("damaged", "truncated", "deleted")
GUESTS = ("web", "local", "cephfs:files", "s3:photos")
CONTENT = {guest: random.Random(guest).randbytes(600_000) for guest in GUESTS}  # noqa: S311  (it must repeat)
KINDS = ("data", "snapshots", "index", "tree", "meshctl-key/snapshots", "meshctl-key/index", "meshctl-key/data")
"""In this order, the first seed leaves each pack its length. restic 0.14 asks for a short one again for a minute."""
KEY_FILES = ("config", "keys", "meshctl-key/config", "meshctl-key/keys")


def cases(kinds):
    return [(kind, WAYS[number % len(WAYS)]) for number, kind in enumerate(kinds, SEED - 1)]


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """Return a repository with two backups of each kind of guest, the newer disk, and the files of each kind."""
    repository = Repository.create(tmp_path_factory.mktemp("original"))
    for stamp, content in (("20260101T020000Z", dict.fromkeys(GUESTS, b"older")), ("20260102T020000Z", CONTENT)):
        older = set(repository.directory.rglob("*"))
        disk = ext4_image({"rootfs/a": content["web"]}, "5M")
        backup = repository.backup(stamp).container("web", disk).local_container("local", {"a": content["local"]})
        backup.filesystem("files", {"a": content["cephfs:files"]}).bucket("photos", {"a": content["s3:photos"]})
        backup.record()
    # The files are sorted by age, because their names are random.
    files = sorted((one for one in repository.directory.rglob("*") if one.is_file()), key=os.path.getmtime)
    by_kind = {}
    for file in files:
        name = str(file.relative_to(repository.directory))
        kind = re.sub(r"(/[0-9a-f]+)+$", "", name)
        if kind == "data" and file.stat().st_size < 500_000:
            kind = "tree"  # This kind includes the small packs with the records.
        if kind not in KINDS[:4] or file not in older:
            by_kind.setdefault(kind, []).append(name)
    assert by_kind.keys() == {*KINDS, *KEY_FILES}
    return repository, disk, by_kind


def harm(original, home, kind, how):
    chance = random.Random(f"{SEED} {kind} {how}")  # noqa: S311  (it must repeat)
    repository = original[0].copy(home)
    file = repository.directory / chance.choice(original[2][kind])
    offset = chance.randrange(file.stat().st_size - 4)
    if how == "damaged":
        overwrite(file, offset)
    elif how == "truncated":
        file.chmod(0o600)
        os.truncate(file, offset)
    else:
        file.unlink()
    return repository


def restored_export(repository):
    """Return the file in the export that a restore would pass to Incus, or None if it fails."""

    async def load():
        operator, out = Operator(age_identity=repository.seal.identity), repository.home / "export"
        async with open_repository(operator, None, access_for(str(repository), None)) as (worker, inventory):
            saved = await Choice(inventory, ["local"], None, print).open_for_restoring(worker, operator.age_identity)
            (snapshot,) = saved.snapshots["exports/default/instance/local"]
            await worker.call("load_stream", snapshot=snapshot, argv=["dd", f"of={out}"])
        with tarfile.open(fileobj=io.BytesIO(out.read_bytes())) as tar:
            return tar.extractfile("backup/container/rootfs/a").read()

    try:
        return asyncio.run(load())
    except MeshctlError:
        return None


def unreadable_guests(meshctl, repository, disk):
    """Read each guest, assert that each result is right or a failure, and return the guests that have failed."""
    requests = [(guest, "a", CONTENT[guest]) for guest in GUESTS]
    requests += [("web", "", disk), ("web", "/", CONTENT["web"])]
    failed = set()
    for number, (guest, path, expected) in enumerate(requests):
        (directory := repository.home / f"out{number}").mkdir()
        outcome = meshctl("extract", repository, guest, path, f"--out={directory}/out")
        assert "internal error" not in outcome.text
        if outcome.code:
            assert not list(directory.iterdir())
            failed.add(guest)
        else:
            assert (directory / ("out/a" if path == "/" else "out")).read_bytes() == expected, outcome.text
        shutil.rmtree(directory)
    export = restored_export(repository)
    assert export in {None, CONTENT["local"]}
    return failed if export else failed | {"local"}


def test_an_intact_repository_is_read(original, meshctl, verify, tmp_path):
    repository = original[0].copy(tmp_path)
    assert (unreadable_guests(meshctl, repository, original[1]), verify(repository).code) == (set(), 0)


@pytest.mark.parametrize(("kind", "how"), cases(KINDS))
def test_damage_gives_no_wrong_data_and_is_repaired(original, meshctl, verify, tmp_path, *, kind, how):
    repository = harm(original, tmp_path, kind, how)
    failed = unreadable_guests(meshctl, repository, original[1])
    if failed:
        assert verify(repository).code == 4
    repaired = meshctl("repository repair", repository)
    if is_old_restic() and "restic 0.17 or later" in repaired.text:
        assert (repaired.code, kind in {"data", "tree"}, how != "deleted") == (1, True, True)
        pytest.skip("the repair of a damaged pack needs restic 0.17; the reads and the refusal were right")
    assert repaired.code == 0, repaired.text
    lost = unreadable_guests(meshctl, repository, original[1]) if failed else set()
    assert [guest for guest in lost if f"{guest} (" not in repaired.text] == [], repaired.text
    assert meshctl("repository repair", repository, "--forget", "--yes").code == 0
    repository.backup("20260103T020000Z").filesystem("files", {"a": CONTENT["cephfs:files"]}).record()
    assert meshctl("repository prune", repository, "--keep=2", "--yes").code == 0
    assert verify(repository).code == 0


@pytest.mark.parametrize(("kind", "how"), cases(KEY_FILES))
def test_a_lost_key_or_config_is_explained(original, meshctl, tmp_path, kind, how):
    repository = harm(original, tmp_path, kind, how)
    outcome = meshctl("extract", repository, "cephfs:files", "a", f"--out={tmp_path}/out")
    if outcome.code:
        assert ("repository repair" in outcome.text, (tmp_path / "out").exists()) == (True, False), outcome.text
    else:  # A key file has fields that restic does not need.
        assert (tmp_path / "out").read_bytes() == CONTENT["cephfs:files"]


def test_nothing_is_pruned_while_a_snapshot_cannot_be_read(original, meshctl, tmp_path):
    repository = original[0].copy(tmp_path)
    for file in repository.snapshot_files("record=1")[:2]:
        overwrite(file, 30)
    before = set(repository.directory.glob("snapshots/*"))
    assert "the repository is damaged" in meshctl("repository list", repository).text
    assert meshctl("repository prune", repository, "--keep=5", "--yes").code == 4
    assert set(repository.directory.glob("snapshots/*")) == before
