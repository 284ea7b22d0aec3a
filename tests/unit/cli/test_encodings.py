"""Files are UTF-8, even if the locale is not."""

import os
import subprocess
import sys

from tests.unit.cli.terminal import ROOT

ASCII = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONPATH": str(ROOT)}
ROUND_TRIP = """
from pathlib import Path
from meshctl.__main__ import use_utf8_for_files
use_utf8_for_files()
Path("out").write_text(Path("in").read_text().upper())
print(Path("out").read_text())
"""


def python(directory, *arguments):
    done = subprocess.run(
        [sys.executable, *arguments], cwd=directory, env=os.environ | ASCII, capture_output=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_files_without_a_stated_encoding_are_utf8_and_the_terminal_gets_escapes(tmp_path):
    (tmp_path / "in").write_bytes("grün".encode())
    assert python(tmp_path, "-c", ROUND_TRIP) == b"GR\\xdcN\n"
    assert (tmp_path / "out").read_bytes() == "GRÜN".encode()


def test_render_works_in_an_ascii_locale(tmp_path):
    python(tmp_path, "-m", "meshctl", "render", str(ROOT / "topologies/triangle.yaml"), "--out", "out")
    assert (tmp_path / "out/node1/etc/frr/frr.conf").is_file()
