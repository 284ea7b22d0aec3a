"""Render the timers' systemd units and SSH configuration.

Scheduled runs log in through a separate sshd that accepts only the hosts' own keys.
"""

from collections.abc import Mapping
from datetime import timedelta

from meshctl.host.base import Files, text
from meshctl.host.managed import HEADER
from meshctl.services.systemd.resident import unit_file
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology.timers import SSH

DIRECTORY = "/usr/local/lib/meshctl/timers"
PROGRAM = f"{DIRECTORY}/program"
TOPOLOGY = f"{DIRECTORY}/topology.yaml"
RCLONE_CONFIG = f"{DIRECTORY}/rclone.conf"
REPOSITORIES = f"{DIRECTORY}/repositories.json"
SSH_CONFIG = f"{DIRECTORY}/ssh_config"
STATE = "/var/lib/meshctl-timers"
KEY = "/etc/ssh/ssh_host_ed25519_key"

TIMER, SERVICE = "meshctl-timers.timer", "meshctl-timers.service"
SOCKET, LOGIN = "meshctl-ssh.socket", "meshctl-ssh@.service"
UNITS = (TIMER, SERVICE, SOCKET, LOGIN)
PYTHON = ("/usr/bin/env", "-C", PROGRAM, "/usr/bin/python3", "-S", "-m")
RUNNER = (*PYTHON, "meshctl.operations.scheduled.runner")


def render_files(topology: Topology, node: Node) -> Files:
    """Return a node's units and SSH configuration files, which depend only on the topology."""
    places = {"folder": DIRECTORY, "state": STATE, "key": KEY, "port": SSH, "runner": " ".join(RUNNER)}
    values = {"node": node, "nodes": topology.nodes, "hours": _hours(topology), **places}
    units = UNITS if topology.timers else (SOCKET, LOGIN)
    paths = (*map(unit_file, units), SSH_CONFIG, f"{DIRECTORY}/sshd_config")
    templates = environment(__package__)
    return {path: text(templates.get_template(f"{path.rpartition('/')[2]}.j2").render(values)) for path in paths}


def ssh_trust_files(topology: Topology, keys: Mapping[str, list[str]]) -> Files:
    """Return authorized_keys and known_hosts for the hosts' public keys. Each host logs in with its first key."""
    allowed = [f'restrict,from="{node.loopback}" {keys[node.name][0]}' for node in topology.nodes]
    known = [f"[{node.loopback}]:{SSH} {key}" for node in topology.nodes for key in keys[node.name]]
    lists = {f"{STATE}/authorized_keys": allowed, f"{STATE}/known_hosts": known}
    return {path: text("\n".join([f"# {HEADER}", *lines, ""]), mode=0o600) for path, lines in lists.items()}


def _hours(topology: Topology) -> list[int]:
    """Return the hours of the day that overlap any timer's window."""
    return sorted(
        {
            (timer.start.hour + (timer.start.minute + minute) // 60) % 24
            for timer in topology.timers.values()
            for minute in range(timer.length // timedelta(minutes=1))
        }
    )
