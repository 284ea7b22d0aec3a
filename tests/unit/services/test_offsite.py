"""The environment in which rclone runs."""

import pytest

from meshctl.backup.archives.offsite import RemotePath


@pytest.mark.parametrize(("configured", "used"), [(None, "/var/tmp"), ("/srv/spool", "/srv/spool")])
def test_rclone_keeps_its_temporary_files_on_disk(tmp_path, monkeypatch, configured, used):
    (tmp_path / "rclone").write_text('#!/bin/sh\nprintf %s "$TMPDIR"\n')
    (tmp_path / "rclone").chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("TMPDIR", raising=False)
    if configured:
        monkeypatch.setenv("TMPDIR", configured)
    assert RemotePath("nas", "file").read_bytes().decode() == used
