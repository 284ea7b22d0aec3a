"""Hosts that are reached through an SSH configuration like Vagrant's."""

from pathlib import Path

from meshctl.cli.options import Options
from meshctl.operations.connection import connect_all_hosts
from meshctl.state import StateFolder
from tests.roles import golden
from tests.ssh.sshd import Server

TRIANGLE = golden.topology("triangle")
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


def vagrant(names: list[str], server: Server, key: Path) -> str:
    return "".join(VAGRANT.format(name=n, host=server.address, user="root", port=server.port, key=key) for n in names)


async def reached(config: Path, state: StateFolder, *, accept_new: bool = False) -> list[str]:
    """Connect to all hosts through the SSH configuration, and return their names."""
    async with connect_all_hosts(TRIANGLE, Options(ssh_config=config), state, accept_new=accept_new) as hosts:
        return list(hosts)
