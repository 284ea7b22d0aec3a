"""`extract` writes the right bytes or no file."""

import os
import random
import re
import subprocess
import threading
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.fakes.repository import crashed_machine_disk, ext4_image, overwrite

pytestmark = [pytest.mark.needs("restic"), pytest.mark.usefixtures("fuse")]

BLOB = random.Random(1).randbytes(7 << 20)  # noqa: S311  (it must repeat)


@pytest.fixture
def saved(repository):
    disk = ext4_image({"rootfs/www/blob": BLOB, "rootfs/www/small": b"small"})
    repository.backup("20260101T020000Z").container("web", disk).record()
    return repository


def test_a_damaged_block_fails_the_command_and_leaves_no_file(saved, meshctl, tmp_path):
    assert meshctl("extract", saved, "web", "/www/blob", f"--out={tmp_path}/good").code == 0
    assert (tmp_path / "good").read_bytes() == BLOB
    overwrite(pack := saved.largest_pack(), pack.stat().st_size // 2)
    for path in ("/www/blob", "/www", ""):
        outcome = meshctl("extract", saved, "web", path, f"--out={tmp_path}/bad")
        assert (outcome.code, list(tmp_path.glob("*bad*"))) == (1, []), outcome.text
        assert "this data is damaged" in outcome.text


def disk_of(tmp_path, *options, commands=""):
    """Return a file system with the directory `rootfs` in `tmp_path`, after some commands of debugfs."""
    (tmp_path / "tree").mkdir()
    (tmp_path / "rootfs").rename(tmp_path / "tree/rootfs")
    subprocess.check_output(["/usr/sbin/mkfs.ext4", "-q", *options, "-d", "tree", "disk", "8M"], cwd=tmp_path)
    subprocess.run(["/usr/sbin/debugfs", "-wf-", "disk"], input=commands.encode(), cwd=tmp_path, check=True)
    return (tmp_path / "disk").read_bytes()


def described(directory):
    return {
        str(path.relative_to(directory)): (
            str(path.readlink()) if path.is_symlink() else (path.is_file() and path.read_bytes(), path.stat().st_mode)
        )
        for path in directory.rglob("*")
    }


@pytest.mark.parametrize("options", [(), ("-O", "inline_data")])
def test_names_links_and_holes_are_extracted_as_they_are(repository, meshctl, tmp_path, options):
    (root := tmp_path / "rootfs/etc").mkdir(parents=True)
    for name in ("empty", 'a "b"', "two\nlines", os.fsdecode(b"\xff"), "<2>", "# c", "passwd"):
        (root / name).write_bytes(b"" if name == "empty" else os.fsencode(name))
    with (root / "sparse").open("wb") as sparse:
        sparse.seek(1 << 20)
        sparse.write(b"end")
    (root / "empty").chmod(0o640)
    os.utime(root / "empty", (1, 1234567890))
    for name, target in {
        "short": "/etc/<2>",
        "middle": "x" * 70,
        "long": "../" * 90 + "etc/# c",
        "outside": "/../../../../etc/passwd",
        "loop": "loop",
    }.items():
        (root / name).symlink_to(target)
    expected = described(root)
    repository.backup("20260101T020000Z").container("web", disk_of(tmp_path, *options)).record()
    assert meshctl("extract", repository, "web", "/etc", f"--out={tmp_path}/etc").code == 0
    assert (described(tmp_path / "etc"), (tmp_path / "etc/empty").stat().st_mtime) == (expected, 1234567890)
    for link, content in {"long": b"# c", "outside": b"passwd"}.items():
        assert meshctl("extract", repository, "web", f"/etc/{link}", f"--out={tmp_path}/{link}").code == 0
        assert (tmp_path / link).read_bytes() == content
    listing = meshctl("extract", repository, "web", "/etc", "--list").out
    assert re.search(r" outside -> /\S+/etc/passwd\n.* 6  passwd\n", listing), listing
    assert "has no /etc/loop" in meshctl("extract", repository, "web", "/etc/loop", f"--out={tmp_path}/loop").text


def test_the_journal_of_a_partition_is_replayed(repository, meshctl, tmp_path):
    repository.backup("20260101T020000Z").container("web", crashed_machine_disk("rootfs/a", b"synced")).record()
    assert meshctl("extract", repository, "web", "/a", f"--out={tmp_path}/a").code == 0
    assert (tmp_path / "a").read_bytes() == b"synced"


def test_a_directory_that_contains_itself_is_refused(repository, meshctl, tmp_path):
    (tmp_path / "rootfs/etc").mkdir(parents=True)
    disk = disk_of(tmp_path, commands="link rootfs/etc rootfs/etc/again")
    repository.backup("20260101T020000Z").container("web", disk).record()
    outcome = meshctl("extract", repository, "web", "/etc", f"--out={tmp_path}/etc")
    assert ("has two names" in outcome.text, (tmp_path / "etc").exists()) == (True, False), outcome.text


@contextmanager
def watching_parsers(tmp_path):
    """Yield a set that gets the user and the seccomp mode of each parser that has a file below `tmp_path` open."""
    seen, ended = set(), threading.Event()

    def watch():
        while not ended.wait(0.01):
            for process in Path("/proc").glob("[0-9]*"):
                with suppress(OSError):
                    if (process / "comm").read_text().strip() in {"debugfs", "e2fsck", "fuse2fs"} and any(
                        one.readlink().is_relative_to(tmp_path) for one in (process / "fd").iterdir()
                    ):
                        status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
                        seen.add((status["Uid"].split()[1], status["Seccomp"].strip()))

    (watcher := threading.Thread(target=watch)).start()
    try:
        yield seen
    finally:
        ended.set()
        watcher.join()


@pytest.mark.needs("root")
def test_root_parses_no_file_system(saved, meshctl, tmp_path):
    with watching_parsers(tmp_path) as seen:
        assert meshctl("extract", saved, "web", "/www", f"--out={tmp_path}/www").code == 0
    assert seen == {("65534", "2")}


def test_the_root_of_a_guest_is_listed_and_fetched(saved, meshctl, tmp_path):
    assert meshctl("extract", saved, "web", "--list").out.split()[-1] == "www/"
    assert meshctl("extract", saved, "web", "/", "--list").out.split()[-1] == "www/"
    assert meshctl("extract", saved, "web", "/", f"--out={tmp_path}/root").code == 0
    assert (tmp_path / "root/www/small").read_bytes() == b"small"
