"""The download and the cache of the hosts' Python libraries."""

import os
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from importlib import metadata

import pytest
from packaging.requirements import Requirement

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
    with ThreadPoolExecutor(2) as runs:
        found = list(runs.map(program.wheels, [program.Platform(13, "x86_64", 41)] * 2))
    assert [[wheel.name for wheel in wheels] for wheels in found] == [["library.whl"]] * 2
    assert (tmp_path / "downloads").read_text() == "python3.13-x86_64\n"


def write_wheel(index, name, version, python):
    stem = f"{name.replace('-', '_')}-{version}"
    with zipfile.ZipFile(index / f"{stem}-py3-none-any.whl", "w") as wheel:
        fields = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\nRequires-Python: {python}\n"
        wheel.writestr(f"{stem}.dist-info/METADATA", fields)
        wheel.writestr(f"{stem}.dist-info/WHEEL", "Wheel-Version: 1.0\nTag: py3-none-any\n")


@pytest.mark.parametrize(("python", "expected"), [(11, "3.4"), (13, metadata.version("networkx"))])
def test_hosts_get_the_controllers_library_unless_their_python_is_too_old(tmp_path, monkeypatch, python, expected):
    """networkx 3.7 needs Python 3.12, which Debian 12 does not have."""
    (index := tmp_path / "index").mkdir()
    for name in (Requirement(line).name for line in metadata.requires("meshctl")):
        write_wheel(index, name, metadata.version(name), ">=3.12" if name == "networkx" else ">=3.11")
    write_wheel(index, "networkx", "3.4", ">=3.11")
    write_wheel(index, "networkx", "99", ">=3.11")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("PIP_CONFIG_FILE", os.devnull)
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(index))

    wheels = program.wheels(program.Platform(python, "x86_64", 36))

    assert [wheel.name for wheel in wheels if "networkx" in wheel.name] == [f"networkx-{expected}-py3-none-any.whl"]
