"""The script that looks whether the rules are in force, with a real packet filter in a namespace of its own."""

import re
import subprocess
from pathlib import Path

import pytest

from meshctl.roles.firewall.role import AT_BOOT, LOADED, RULES, UNIT_FILE, Firewall
from tests.roles.firewall.rule_sets import real, triangle

CHECK = Path(Firewall.render.__code__.co_filename).with_name("check.sh")
WAYS = {
    "": "",
    "nft flush ruleset": "not loaded",
    "nft add rule inet meshctl others accept": "others than meshctl wrote",
    "nft delete table bridge meshctl": "others than meshctl wrote",
    "echo '# other rules' >>rules": "others than meshctl wrote",
    "rm link": "not loaded at the next boot",
    "nft flush ruleset; sh load": "",
    "rm rules": "absent",
}


@real
@pytest.mark.parametrize(("then", "said"), WAYS.items())
def test_what_is_amiss_is_said(tmp_path: Path, then: str, said: str) -> None:
    mesh = triangle()
    files = Firewall(mesh).render(mesh.nodes[0])
    unit = files[UNIT_FILE].content.decode().replace(RULES, "rules").replace(LOADED, "loaded").replace(AT_BOOT, "link")
    (tmp_path / "rules").write_bytes(files[RULES].content)
    (tmp_path / "load").write_text("\n".join(re.findall(r"^ExecStart=(.*)$", unit, re.MULTILINE)))
    (tmp_path / "link").symlink_to("unit")
    argv = ["unshare", "-n", "sh", "-c", f"sh load; {then}\nsh {CHECK} loaded rules link"]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, check=True, timeout=60)
    assert done.stdout.strip() == said
