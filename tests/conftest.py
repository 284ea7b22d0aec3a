"""Select the tests that this machine can run, and end a file of stages at its first failure."""

import os
import shutil
from pathlib import Path

import pytest

_FAILED_STAGE = pytest.StashKey[str]()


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
    """Fail a stage after a failed one, and skip a test that lacks root or a program. CI must have both."""
    if failed := item.parent.stash.get(_FAILED_STAGE, None):
        pytest.fail(f"not run, because {failed} has failed", pytrace=False)
    needs = [name for mark in item.iter_markers("needs") for name in mark.args]
    if lacking := [name for name in needs if (os.geteuid() if name == "root" else not shutil.which(name))]:
        (pytest.fail if os.environ.get("CI") else pytest.skip)(f"needs {' and '.join(lacking)}")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Remember the first stage of a file that has failed."""
    report = yield
    if report.failed and item.get_closest_marker("stages"):
        item.parent.stash.setdefault(_FAILED_STAGE, item.name)
    return report
