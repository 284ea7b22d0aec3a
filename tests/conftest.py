"""Add the options of the long tests, select the tests that this machine can run, and enforce `stages`."""

import os
import secrets
import shutil
from pathlib import Path

import pytest

_FAILED_STAGE = pytest.StashKey[str]()


def pytest_addoption(parser):
    """Add the options that repeat a part of a test. The runner never passes them, so it records only whole runs."""
    group = parser.getgroup("meshctl")
    group.addoption("--seed", type=int, help="the seed of a life, or of the kill matrix's groups (default: a new one)")
    group.addoption("--events", metavar="NAME,…|N", help="the events of a life, or how many to draw from all kinds")
    group.addoption("--keep", action="store_true", help="leave the lab of a life up after a failure")
    group.addoption("--resume", action="store_true", help="continue in a kept lab with the event that failed")
    group.addoption("--points", metavar="REGEX", default="", help="only these points of the kill matrix")


@pytest.fixture
def seed(request):
    given = request.config.getoption("seed")
    chosen = secrets.randbelow(10**6) if given is None else given
    print(f"To replay this test, run: .venv/bin/pytest -s '{request.node.nodeid}' --seed={chosen}")
    return chosen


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
