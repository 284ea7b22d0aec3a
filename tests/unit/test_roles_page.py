"""docs/development/roles.md: the layer of the page works in a copy of meshctl, where it is added as the page says."""

import importlib
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from meshctl.condition.gather import ORDER
from meshctl.contract import ability
from tests.released.role_interface import DOCUMENTED

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/development/roles.md").read_text()
FILES = dict(re.findall(r"^`([\w/.]+)`[^\n]*\n(?:[^\n]+\n)*\n```\w+\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL))
(SECTION,) = re.findall(r"^```python\n(class \w+\(Section\).*?)^```", PAGE, re.MULTILINE | re.DOTALL)
(SETTING,) = re.findall(r"`(journal: .*?)` to `Settings`", PAGE)
(ROW,) = re.findall(r"^(\| \[journal\].*\n)", PAGE, re.MULTILINE)
HALF_WRITTEN = shutil.ignore_patterns("*.pyc.*")
FOLDERS = ("meshctl", "roles", "tests", "docs", "topologies")


@pytest.fixture
def checkout(tmp_path):
    """A copy of meshctl with the page's files, key and row where it says that they go."""
    for name in FOLDERS:
        shutil.copytree(ROOT / name, tmp_path / name, symlinks=True, ignore=HALF_WRITTEN)
    for path in (ROOT / "pyproject.toml", *ROOT.glob("*.md")):
        shutil.copy(path, tmp_path)
    for path, content in FILES.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(content)
    insert(tmp_path / "docs/explanation/layers.md", ROW, before="| [links]")
    settings = tmp_path / "meshctl/topology/settings.py"
    imports = "from typing import Annotated\nfrom meshctl.topology.values import SIZED\n"
    insert(settings, f"{imports}\n\n{SECTION}\n\n", before="@dataclass(frozen=True, kw_only=True)\nclass Settings")
    insert(settings, f"    {SETTING}\n", before="    certify: ")
    return tmp_path


def insert(path, text, *, before):
    there, mark, after = path.read_text().partition(before)
    assert mark
    path.write_text(there + text + mark + after)


def python(checkout, *arguments):
    """What Python prints there."""
    environment = {**os.environ, "PYTHONPATH": str(checkout), "UPDATE_GOLDEN": "1"}
    argv = [sys.executable, *arguments]
    done = subprocess.run(argv, cwd=checkout, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_it_is_a_layer_like_the_others(checkout):
    form = "tests/unit/test_docs.py::test_pages_of_roles_have_the_same_form"
    tests = ["tests/roles/journal", "tests/unit/test_architecture.py", "tests/unit/test_layers.py", form]
    python(checkout, "-m", "pytest", "-q", "-p", "no:cacheprovider", *tests)
    assert "|SystemMaxUse=2147483648\n" in (checkout / "tests/roles/journal/golden/triangle.txt").read_text()
    for command in ("check", "--quiet"), ("format", "--quiet", "--diff"):
        python(checkout, "-m", "ruff", *command, "--no-cache", "roles/journal", "tests/roles/journal")


def test_a_new_layer_with_a_status_comes_last(checkout):
    status = "from meshctl.contract.condition import Status\n\nSTATUS = Status(condition=None)\n"
    (checkout / "roles/journal/status.py").write_text(status)
    listed = python(checkout, "-c", "from meshctl.condition.gather import abilities; print(*abilities())").split()
    assert "journal" in listed[len(ORDER) :]


def test_every_ability_is_in_the_table():
    for name in [path.stem for path in (ROOT / "meshctl/contract").glob("[a-z]*.py")]:
        importlib.import_module(f"meshctl.contract.{name}")
    rows = set(re.findall(r"^\| `(\w+)` \| `(\w+)` \| ", PAGE.partition("## Abilities")[2], re.MULTILINE))
    assert rows == {(kind.module, kind.__name__) for kind in ability.Ability.__subclasses__()}


def test_the_table_offers_role_authors_the_modules_that_a_release_records():
    table = PAGE.partition("## What a role may import")[2].partition("\n## ")[0]
    named = {
        name
        for row in re.findall(r"^\| (`.*?) \| ", table, re.MULTILINE)
        for name in re.findall(r"`(meshctl\..*?)`", row)
    }
    assert named == {"meshctl.contract", *DOCUMENTED}
