"""The cache of the hosts' Python libraries is shared by all runs on a controller."""

import multiprocessing
import time

from roles.timers import program


def test_runs_that_start_together_download_the_wheels_once(tmp_path, monkeypatch):
    def download(platform, scratch):
        with (tmp_path / "downloads").open("a") as downloads:
            downloads.write(f"{platform}\n")
        time.sleep(0.5)  # Without a lock, the other run finds the cache empty during this time.
        (scratch / "wheels").mkdir()
        (scratch / "wheels/library.whl").touch()
        return scratch / "wheels"

    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(program, "_download", download)
    with multiprocessing.get_context("fork").Pool(2) as runs:
        found = runs.map(program.wheels, [program.Platform(13, "x86_64", 41)] * 2)
    assert [[wheel.name for wheel in wheels] for wheels in found] == [["library.whl"]] * 2
    assert (tmp_path / "downloads").read_text() == "python3.13-x86_64\n"
