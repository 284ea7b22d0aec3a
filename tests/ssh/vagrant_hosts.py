"""Hosts that are reached through an SSH configuration like Vagrant's."""

from pathlib import Path

from meshctl.topology import load
from tests.ssh.sshd import Server

TRIANGLE = load(Path(__file__).parents[2] / "topologies/triangle.yaml")
NAMES = ["node1", "node2", "node3"]

# What `vagrant ssh-config` (2.3.4) printed for a libvirt machine.
VAGRANT = """Host {name}
  HostName {host}
  User {user}
  Port {port}
  UserKnownHostsFile /dev/null
  StrictHostKeyChecking no
  PasswordAuthentication no
  IdentityFile {key}
  IdentitiesOnly yes
  LogLevel FATAL

"""


def vagrant(names: list[str], server: Server, key: Path, host: str = "127.0.0.1") -> str:
    return "".join(VAGRANT.format(name=n, host=host, user="root", port=server.port, key=key) for n in names)
