"""`extract` writes the right bytes or no file."""

import random

import pytest

from tests.fakes.repository import ext4_image, overwrite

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


def test_the_root_of_a_guest_is_listed_and_fetched(saved, meshctl, tmp_path):
    assert meshctl("extract", saved, "web", "--list").out.split()[-1] == "www/"
    assert meshctl("extract", saved, "web", "/", "--list").out.split()[-1] == "www/"
    assert meshctl("extract", saved, "web", "/", f"--out={tmp_path}/root").code == 0
    assert (tmp_path / "root/www/small").read_bytes() == b"small"
