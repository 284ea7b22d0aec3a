"""Commands that remove OSDs are refused where OSDs run in virtual machines."""

from pathlib import Path

import pytest

from meshctl.cli.main import run
from tests.roles.preflight.virtual_disks import MESH, PATH, TEXT


@pytest.mark.parametrize("command", ["remove node1", "recover", f"disk remove node1:{PATH}"])
def test_they_are_refused_before_any_host_is_asked(
    command: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "t.yaml"
    disk = f"[{{path: '{PATH}', vm: {MESH.vm_disks[0].vm}}}]"
    file.write_text(TEXT.replace("[/dev/sdb]", disk, 1) + "ospf: {redistribute: [10.50.1.8/29]}\n")
    *words, last = command.split() if " " in command else (command, "")
    assert run([*words, str(file), *([last] if last else [])]) == 6
    said = capsys.readouterr().err
    assert (f"`meshctl {' '.join(words)}` cannot safely stop or move" in said, "manual" in said) == (True, True)
