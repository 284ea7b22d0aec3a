"""Hosts behind a jump host, as the operator's own `~/.ssh/config` has them: meshctl goes the way that `ssh` goes.

node1 is the jump host. It has nobody's private key, and the others can't be reached but through it.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from meshctl.lab.names import NETNS, lab_namespace, paths
from tests.lab.conftest import ROOT, TRIANGLE, Lab, running_lab

pytestmark = [pytest.mark.lab, pytest.mark.long]

MESH = ("--yes", "--only", "nics", "wiring", "system", "links", "frr")
CONFIG = """
Host 172.31.0.11   # the jump host, on a network that only the lab has
  ProxyCommand nsenter --net={net} {python} {relay} %h %p
Host node2
  HostName 172.31.0.12
  ProxyJump 172.31.0.11
Host 172.31.0.13
  ProxyJump 172.31.0.11
Host *
  IdentityFile ~/.ssh/lab
  ServerAliveInterval 2m
"""
RELAY = """
import os, socket, sys, threading
peer = socket.create_connection(sys.argv[1:3])
def back():
    while data := peer.recv(65536):
        os.write(1, data)
    os._exit(0)
threading.Thread(target=back, daemon=True).start()
while data := os.read(0, 65536):
    peer.sendall(data)
"""
AT_HOME = 'mount --bind "$1" ~/.ssh && shift && exec "$@"'


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    yield from running_lab(f"jump{os.getpid()}")


@pytest.fixture
def home(lab: Lab, tmp_path: Path) -> Path:
    """What `~/.ssh` is for the operator of these tests."""
    home, at = tmp_path / "ssh", paths(lab.name)
    home.mkdir(mode=0o700)
    (home / "relay.py").write_text(RELAY)
    net = NETNS / lab_namespace(lab.name)
    (home / "config").write_text(CONFIG.format(net=net, python=sys.executable, relay="~/.ssh/relay.py"))
    (home / "known_hosts").write_bytes(at.known_hosts.read_bytes())
    (home / "lab").touch(mode=0o600)
    (home / "lab").write_bytes(at.ssh_key.read_bytes())
    Path("~/.ssh").expanduser().mkdir(mode=0o700, exist_ok=True)
    return home


def meshctl(home: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """As somebody with that `~/.ssh` types it; nobody else sees that folder there."""
    command = [sys.executable, "-m", "meshctl", "--state-dir", str(home.parent / "state"), *arguments]
    at_home = ["unshare", "--mount", "sh", "-c", AT_HOME, "sh", str(home), *command]
    return subprocess.run(at_home, cwd=ROOT, capture_output=True, text=True, timeout=600, check=False)


def test_a_mesh_is_made_through_a_jump_host(lab: Lab, home: Path) -> None:
    """With the dead-man switch, whose confirmations are new connections."""
    made = meshctl(home, "bootstrap", TRIANGLE, *MESH)
    assert made.returncode == 0, made.stderr
    assert lab.ssh("node3", "vtysh -c 'show ip ospf neighbor'").count("Full") == 2
    logins = lab.ssh("node2", "journalctl -o cat -u ssh -g 'Accepted publickey'").splitlines()
    assert any("from 172.31.0.11 " in line for line in logins), logins


def test_a_host_that_is_off_behind_it_is_named(lab: Lab, home: Path) -> None:
    lab.ok("lab", "power-off", TRIANGLE, "node3")
    told = meshctl(home, "-o", "json", "status", TRIANGLE, "--timeout", "60")
    reachable = {name: node["reachable"] for name, node in json.loads(told.stdout)["nodes"].items()}
    assert reachable == {"node1": True, "node2": True, "node3": False}, told.stderr
