"""The topology of the backup tests that need only one host."""

from pathlib import Path

import yaml

from tests.lab.nas import write_topology


def write_single_host(directory, more=""):
    """Write an age key and a topology with only node1 of the triangle, and return the path of the topology."""
    file = Path(write_topology(directory))
    topology = yaml.safe_load(file.read_text())
    del topology["nodes"]["node2"], topology["nodes"]["node3"], topology["cables"]
    file.write_text(yaml.safe_dump(topology) + more)
    return str(file)
