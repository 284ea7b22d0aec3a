"""Select the tests that this machine can run."""

import os
import shutil
from pathlib import Path

import pytest


def pytest_collection_modifyitems(config, items):
    """Leave out the tests that need a lab or Vagrant, unless `-m` or the name of their file asks for them."""
    if config.option.markexpr:
        return
    named = {Path(argument.partition("::")[0]).resolve() for argument in config.args}
    heavy = (one for one in items if one.get_closest_marker("lab") or one.get_closest_marker("vagrantfile"))
    left_out = dict.fromkeys(one for one in heavy if one.path not in named)
    config.hook.pytest_deselected(items=list(left_out))
    items[:] = [one for one in items if one not in left_out]


def pytest_runtest_setup(item):
    """Skip a test that lacks root or a program. CI must have both."""
    needs = [name for mark in item.iter_markers("needs") for name in mark.args]
    if lacking := [name for name in needs if (os.geteuid() if name == "root" else not shutil.which(name))]:
        (pytest.fail if os.environ.get("CI") else pytest.skip)(f"needs {' and '.join(lacking)}")
