"""The journal's directory is created only where the owner has left the decision to it."""

import subprocess

import pytest

from meshctl.roles.system import journal
from tests.roles.stand_ins import install_stand_ins


@pytest.mark.parametrize(
    ("configuration", "needed"),
    [
        ("#Storage=volatile\nSystemMaxUse=1G", True),
        ("Storage=none\nStorage=auto", True),
        ("Storage = volatile", False),
        ("Storage=auto\nStorage=none", False),
    ],
)
def test_the_last_storage_setting_decides(tmp_path, configuration, needed):
    environment = install_stand_ins(tmp_path, {"systemd-analyze": f"echo '{configuration}'"})
    argv = [word.replace(journal.DIRECTORY, f"{tmp_path}/journal") for word in journal.NEEDS_DIRECTORY]
    assert subprocess.call(argv, env=environment) == (0 if needed else 1)
    (tmp_path / "journal").mkdir()
    assert subprocess.call(argv, env=environment) == 1
