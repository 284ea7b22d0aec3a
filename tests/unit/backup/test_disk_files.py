"""A file is copied out of the disk image that was rebuilt from an archive."""

import pytest

from meshctl.backup.archives.disk_files import copy_file
from tests.fakes.repository import ext4_image


@pytest.mark.parametrize("options", [(), ("-O", "inline_data")])
@pytest.mark.parametrize("content", [b"", b"tiny", b"large" * 9000], ids=len)
def test_a_file_has_its_exact_length(tmp_path, options, content):
    (tmp_path / "disk").write_bytes(ext4_image({"file": content}, "8M", *options))
    with (tmp_path / "disk").open("r+b") as disk, (tmp_path / "out").open("wb") as out:
        assert copy_file(disk, "/file", out)
    assert (tmp_path / "out").read_bytes() == content
