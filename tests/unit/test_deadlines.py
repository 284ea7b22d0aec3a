"""Nothing that meshctl asks a host can take for ever: every way to a host has a deadline, and nobody goes around it.

That the deadlines are kept, on the host and by the controller, is for `tests/ssh`; that daemons which hang are met by
them, for `tests/lab/bootstrap/test_failures.py`.
"""

import ast
import functools
import inspect
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from meshctl.host import dryrun, fake, ssh, views
from meshctl.host.base import QUERY_TIMEOUT, RUN_TIMEOUT, Host

ROOT = Path(__file__).parents[2]
ABOVE = sorted(
    path
    for folder in ("meshctl", "roles")
    for path in (ROOT / folder).rglob("*.py")
    if not path.is_relative_to(ROOT / "meshctl" / "lab")
)
HOSTS = (Host, ssh.SshHost, dryrun.DryRunHost, views.RememberingHost, views.ReadOnlyHost, views.RecordingHost)
WAITS = {"query", "run", "safeguard", "until", "timeout", "wait_for"}
NO_HOST = (
    "meshctl/host/",
    "meshctl/cli/prompt/asking.py",
    "meshctl/engine/executor.py",
    "meshctl/backup/archives/offsite.py",
)
"""The layer that keeps the deadlines (`tests/ssh`), the operator's key press, and steps and rclone, with their own."""


@pytest.mark.parametrize("host", [*HOSTS, fake.FakeHost], ids=lambda host: host.__name__)
@pytest.mark.parametrize(("method", "longest"), [("query", QUERY_TIMEOUT), ("run", RUN_TIMEOUT)])
def test_every_host_has_a_deadline_by_itself(host: type[Host], method: str, longest: float) -> None:
    timeout = inspect.signature(getattr(host, method)).parameters["timeout"]
    assert 0 < timeout.default <= longest


def test_a_wait_must_name_its_deadline() -> None:
    assert inspect.signature(Host.until).parameters["timeout"].default is inspect.Parameter.empty


@functools.cache
def program() -> tuple[tuple[str, ast.AST], ...]:
    """Every call, list, tuple and `.slow` of the program with its place; read once."""
    trees = ((path.relative_to(ROOT), ast.parse(path.read_text())) for path in ABOVE)
    return tuple(
        (f"{path}:{node.lineno}", node)
        for path, tree in trees
        for node in ast.walk(tree)
        if isinstance(node, ast.Call | ast.List | ast.Tuple)
        or (isinstance(node, ast.Attribute) and node.attr == "slow")
    )


def methods() -> Iterator[tuple[str, ast.Call, ast.Attribute]]:
    for place, call in program():
        if isinstance(call, ast.Call) and isinstance(call.func, ast.Attribute):
            yield place, call, call.func


def nothing(value: ast.expr) -> bool:
    return isinstance(value, ast.Constant) and not value.value


def test_nobody_turns_a_deadline_off() -> None:
    endless = []
    for place, call, method in methods():
        if method.attr in WAITS:
            given = [word.value for word in call.keywords if word.arg in {"timeout", "seconds"}]
            given += call.args if method.attr in {"timeout", "wait_for"} else []
            endless += [place] * any(nothing(value) for value in given)
    assert not endless


def test_above_the_hosts_nobody_waits_for_an_event_or_a_process() -> None:
    """`x.wait()` and `.communicate()` have no deadline; `asyncio.wait(…, timeout=…)` has."""
    assert not [
        place
        for place, call, method in methods()
        if method.attr in {"communicate", "wait"} and not call.keywords and not place.startswith(NO_HOST)
    ]


def test_above_the_hosts_nobody_sleeps() -> None:
    """Polling is for `Host.until`, which ends; and for the services that stay on hosts."""
    assert not [
        place
        for place, call, method in methods()
        if method.attr == "sleep"
        and not place.startswith(
            (
                "meshctl/host/",
                "meshctl/cli/",
                "meshctl/operations/rehearsal/writer.py",
                "meshctl/agent/",
                "meshctl/backup/worker/",
                "meshctl/operations/scheduled/runner.py",
                "meshctl/operations/scheduled/examiner/",
            )
        )
        and not nothing(call.args[0])
    ]


def test_roles_ask_ceph_only_where_it_gives_up() -> None:
    """The `ceph` command waits 300 s for a quorum; `ceph-ask` (meshctl/services/ceph/) gives up after seconds.

    `ceph daemon` asks a daemon of the host, which needs no quorum.
    """
    assert not [
        place
        for place, argv in program()
        if isinstance(argv, ast.List)
        and place.startswith("roles/")
        and [word.value for word in argv.elts[:1] if isinstance(word, ast.Constant)] == ["ceph"]
        and not any(limit in ast.unparse(argv) for limit in ("--connect-timeout", "'daemon'"))
    ]


def test_deadlines_among_arguments_grow_with_a_slow_host() -> None:
    """`Host.patience` says them; a number that is written down would end what only takes its time."""
    fixed = re.compile(r"'--(connect-)?timeout(=|', ')\d")
    assert not [
        place
        for place, argv in program()
        if isinstance(argv, ast.List | ast.Tuple) and place.startswith("roles/") and fixed.search(ast.unparse(argv))
    ]


def test_deadlines_in_scripts_grow_with_a_slow_host() -> None:
    """They multiply by `${MESHCTL_SLOW:-1}`."""
    fixed = re.compile(r"""\btimeout( -\w \w+)* \d[\d.]* \S|"timeout", "\d|flock -w \d|-timeout=\d|-[Tt]\d+",""")
    files = (one for folder in ("meshctl", "roles") for one in (ROOT / folder).rglob("*.*") if one.is_file())
    sources = (one for one in files if one.suffix in {".py", ".sh", ".pl", ".j2"})
    found = {str(one.relative_to(ROOT)) for one in sources if fixed.search(one.read_text())}
    assert {name for name in found if not name.startswith(("meshctl/lab/", "meshctl/cli/", "meshctl/installer/"))} == {
        "roles/monitoring/files.py",  # They are intervals of Alertmanager, which ends nothing when they expire.
        "meshctl/operations/rehearsal/failures.py",  # It passes --timeout to doctor on this machine.
        "roles/incus/templates/incus.service.conf.j2",  # It only ends one of unlimited attempts.
    }


def test_only_hosts_and_one_table_know_that_hosts_are_slow() -> None:
    """Others state plain seconds, or ask `Timeouts.stretched`."""
    known = ("meshctl/host/", "meshctl/topology/settings.py", "meshctl/services/slow_hosts.py")
    assert not [
        place
        for place, node in program()
        if isinstance(node, ast.Attribute) and ast.unparse(node) != "timers.slow" and not place.startswith(known)
    ]
