"""Read which instances run on the hosts, and which crashes their guards have reported."""

from meshctl.agent.instances import expected
from tests.lab.steps import NODES

JOURNAL = "journalctl -u meshctl-instances -o cat"


def copies(lab):
    return sorted((name, node) for node in NODES for name in lab.ssh(node, expected.PROCESSES).split())


def reports(lab):
    return [line for node in NODES for line in lab.ssh(node, JOURNAL).splitlines() if line.startswith("instance ")]
