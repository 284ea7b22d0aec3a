"""The examples in the docstrings are true."""

import doctest
from importlib import import_module
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
MODULES = sorted(
    {
        ".".join(("meshctl", *path.relative_to(ROOT).with_suffix("").parts)).replace("meshctl.meshctl", "meshctl")
        for top in ("meshctl", "roles")
        for path in (ROOT / top).rglob("*.py")
        if "  >>> " in path.read_text()
    }
)


@pytest.mark.parametrize("name", MODULES)
def test_the_examples_of(name):
    result = doctest.testmod(import_module(name.removesuffix(".__init__")), verbose=False)
    assert (result.failed, result.attempted > 0) == (0, True)
