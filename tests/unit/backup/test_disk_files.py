"""A file is copied out of the disk image that was rebuilt from an archive."""

import multiprocessing
import os
import tempfile

import pytest

from meshctl.backup.archives.disk_files import copy_file
from tests.fakes.repository import crashed_machine_disk, ext4_image


@pytest.mark.parametrize("options", [(), ("-O", "inline_data")])
@pytest.mark.parametrize("content", [b"", b"tiny", b"large" * 9000], ids=len)
def test_a_file_has_its_exact_length(tmp_path, options, content):
    (tmp_path / "disk").write_bytes(ext4_image({"file": content}, "8M", *options))
    with (tmp_path / "disk").open("r+b") as disk, (tmp_path / "out").open("wb") as out:
        assert copy_file(disk, "/file", out, tmp_path)
    assert (tmp_path / "out").read_bytes() == content


def copy_as(user, image):
    """Return the content of /a, and the user who owns the disk while it is parsed."""
    os.setuid(user)
    with tempfile.TemporaryFile(dir="/tmp") as disk, tempfile.TemporaryFile(dir="/tmp") as out:
        disk.write(image)
        assert copy_file(disk, "/a", out, "/tmp")
        return os.pread(out.fileno(), 99, 0), os.fstat(disk.fileno()).st_uid


@pytest.mark.needs("root")
@pytest.mark.parametrize(("user", "parser"), [(0, 65534), (4321, 4321)])
def test_the_journal_of_a_partition_is_replayed_without_privileges(user, parser):
    with multiprocessing.get_context("forkserver").Pool(1) as pool:
        assert pool.apply(copy_as, (user, crashed_machine_disk("a", b"synced"))) == (b"synced", parser)
