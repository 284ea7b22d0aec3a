"""Replace a host with one of a given release."""

from tests.lab.conftest import Lab
from tests.lab.hosts.replacement import fingerprint


def replaced(lab: Lab, *options: str, node: str = "node3") -> None:
    """Another machine takes the place of one that was lost."""
    lab.ok("lab", "renew", lab.topology, node, *options)
    key = fingerprint(lab, node)
    assert lab.report("replace", lab.topology, node, "--yes", node, "--host-key", key)["ok"]
