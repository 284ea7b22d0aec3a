"""Labs of the tests' own: real hosts, made by the command line, taken away whatever happens."""

import json
import os
import subprocess
import sys
from collections.abc import Generator, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from meshctl.lab.login import ssh_argv
from tests.lab.accepting import accepting, writable_topology

ROOT = Path(__file__).resolve().parents[2]
TRIANGLE = "topologies/triangle.yaml"
SHARED_LAB = f"t{os.getpid()}"
THREE_PCS = "topologies/three-pcs.yaml"
ONE_PC = "tests/lab/one-pc.yaml"


@dataclass(frozen=True)
class Lab:
    """One lab and the command line on it."""

    name: str
    topology: str = TRIANGLE

    def __post_init__(self) -> None:
        object.__setattr__(self, "topology", writable_topology(self.topology))

    def call(self, *arguments: str, timeout: float = 600) -> subprocess.CompletedProcess[str]:
        """`meshctl --lab=NAME …`, whatever its exit code. Topologies accept all risks, unless they say otherwise."""
        if "lab" not in arguments[:1]:  # An earlier release may build the cluster, and would reject the key.
            arguments = tuple(map(accepting, arguments))
        command = [sys.executable, "-m", "meshctl", f"--lab={self.name}", *arguments]
        return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=timeout, check=False)

    def ok(self, *arguments: str, timeout: float = 600) -> str:
        """Its standard output; fails the test when it did not exit with 0."""
        done = self.call(*arguments, timeout=timeout)
        assert done.returncode == 0, f"meshctl {' '.join(arguments)}: {done.returncode}\n{done.stderr}\n{done.stdout}"
        return done.stdout

    def report(self, *arguments: str) -> dict[str, Any]:
        """The JSON object of a command that must succeed."""
        report: dict[str, Any] = json.loads(self.ok("--output", "json", *arguments))
        return report

    def bootstrap(self) -> dict[str, Any]:
        """Bootstrap this lab's hosts."""
        return self.report("bootstrap", self.topology, "--yes")

    def there(
        self, node: str, *command: str, given: str | bytes = b"", timeout: float = 600
    ) -> subprocess.CompletedProcess[str]:
        """A command on a host, whatever its exit code: as `lab ssh` runs it, without a second Python's 0.7 s."""
        argv, content = ssh_argv(self.name, node, command), given.encode() if isinstance(given, str) else given
        done = subprocess.run(argv, input=content, capture_output=True, timeout=timeout, check=False)
        said = (stream.decode(errors="replace") for stream in (done.stdout, done.stderr))
        return subprocess.CompletedProcess(argv, done.returncode, *said)

    def ssh(self, node: str, *command: str, given: str | bytes = b"") -> str:
        """What a command on a host prints that reads this; fails the test when it fails."""
        done = self.there(node, *command, given=given)
        assert done.returncode == 0, f"{node}: {' '.join(command)}: {done.returncode}\n{done.stderr}\n{done.stdout}"
        return done.stdout


def running_lab(name: str, *options: str, topology: str = TRIANGLE) -> Iterator[Lab]:
    """A fresh lab, gone afterwards."""
    lab = Lab(name, topology)
    lab.ok("lab", "down", lab.topology)
    try:
        lab.ok("lab", "up", lab.topology, *options, timeout=900)
        yield lab
    finally:
        lab.ok("lab", "down", lab.topology)


def running_pcs(name: str, *options: str, topology: str = THREE_PCS) -> Iterator[Lab]:
    """Yield a fresh lab of PCs as Debian's installer leaves them, and remove it afterwards."""
    yield from running_lab(name, "--pc", *options, topology=topology)


@pytest.fixture(scope="session")
def empty_lab() -> Iterator[Lab]:
    """Three booted hosts with every package and no configuration."""
    yield from running_lab(SHARED_LAB)


@pytest.fixture(scope="session")
def breaking(tmp_path_factory: pytest.TempPathFactory) -> str:
    """A cable with a prefix that covers the controller's address (172.31.0.254), which node2 gets for its own.

    Nothing in the topology tells that, so lint has nothing to complain about.
    """
    before = Path(ROOT, TRIANGLE).read_text()
    cable = '  - {cable: "node1:eth1 <-> node2:eth2", prefix: 172.31.0.252/30}'
    text = before.replace("  - node1:eth1 <-> node2:eth2", cable)
    assert text != before
    path = tmp_path_factory.mktemp("topology") / "breaking.yaml"
    path.write_text(text)
    return str(path)


# Without br-int, which ovn-controller makes whenever it starts.
STATE = (
    "ip -br -4 address; ip -4 route; ovs-vsctl list-br | grep -vx br-int; "
    "wipefs /dev/sdb; head -c 22 /dev/sdb | tr -d '\\0'"
)


def state(lab: Lab) -> dict[str, str]:
    """What a bootstrap leaves on each host's network and disk."""
    return {node: lab.ssh(node, STATE) for node in ("node1", "node2", "node3")}


@pytest.fixture(scope="session")
def empty(empty_lab: Lab) -> dict[str, str]:
    """The hosts' state before they became a cluster."""
    return state(empty_lab)


@pytest.fixture(scope="session")
def first_run(empty_lab: Lab, empty: dict[str, str]) -> dict[str, Any]:
    """The report of the bootstrap that made the cluster."""
    assert empty
    return empty_lab.bootstrap()


@pytest.fixture(scope="session")
def cluster(empty_lab: Lab, first_run: dict[str, Any]) -> Lab:
    """A bootstrapped cluster."""
    assert first_run["ok"]
    return empty_lab


@pytest.hookimpl(tryfirst=True)  # before pytest-xdist reads the marks
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """For `--dist loadgroup`: one worker has the shared cluster, and a file with a lab of its own stays together.

    The two longest groups, the life and the shared cluster, start first, so that neither runs alone at the end.
    """
    sharing = {item.path for item in items if "empty_lab" in item.fixturenames}
    items.sort(key=lambda item: (item.path.stem != "test_short_life", item.path not in sharing))
    for item in items:
        if item.get_closest_marker("lab"):
            item.add_marker(pytest.mark.xdist_group("shared" if item.path in sharing else item.path.stem))


def _uses_shared_cluster(item: pytest.Item) -> bool:
    return any(mark.args == ("shared",) for mark in item.iter_markers("xdist_group"))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None]:
    """Take the shared cluster down after its last test. Its daemons would slow the labs of all later tests."""
    yield
    if nextitem and _uses_shared_cluster(item) and not _uses_shared_cluster(nextitem):
        Lab(SHARED_LAB).ok("lab", "down", TRIANGLE)
