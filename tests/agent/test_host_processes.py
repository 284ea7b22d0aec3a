"""Real processes in another PID namespace, as in a container, are not taken for the host's own."""

import os
import shutil
import subprocess
from contextlib import ExitStack

import pytest

from meshctl.agent import host_processes
from meshctl.agent.instances import expected
from meshctl.agent.system import System

pytestmark = pytest.mark.needs("root", "unshare", "pgrep", "ps", "bash")

PROGRAM = f"cat{os.getpid()}"
OWN, NESTED = f"own{os.getpid()}", f"nested{os.getpid()}"


@pytest.fixture
def start(tmp_path):
    """Return a function that starts a process with a given command line, and returns once it has that name."""
    program = tmp_path / PROGRAM
    program.symlink_to(shutil.which("cat"))
    with ExitStack() as processes:

        def start_process(title, *, nested):
            namespace = ["unshare", "--pid", "--fork"] if nested else []
            argv = [*namespace, "bash", "-c", 'exec -a "$TITLE" "$0"', program]
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
            process = processes.enter_context(subprocess.Popen(argv, env={**os.environ, "TITLE": title}, **pipes))
            process.stdin.write(b"\n")
            assert process.stdout.read(1) == b"\n"
            return process.pid

        yield start_process


@pytest.mark.parametrize(
    "title", ["[lxc monitor] /var/lib/incus/containers {}", "qemu-system-none -S -readconfig /run/incus/{}/qemu.conf"]
)
def test_an_instance_inside_a_container_does_not_count_as_running(start, title):
    start(title.format(OWN), nested=False)
    start(title.format(NESTED), nested=True)
    assert {OWN, NESTED} & set(System().run("sh", "-c", expected.PROCESSES).split()) == {OWN}


def test_a_search_by_pattern_or_by_program_finds_only_the_hosts_process(start):
    pid = start(rf"{OWN} a\tb", nested=False)
    start(f"{NESTED} ---", nested=True)
    assert host_processes.matching(System(), f"^({OWN}|{NESTED}) ") == [pid]
    assert System().run("sh", "-c", host_processes.command_lines_of(PROGRAM)) == f"{OWN} a\\tb\n"
