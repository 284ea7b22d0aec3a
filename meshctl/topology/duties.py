"""Choose the hosts for the services that do not run on every host."""

from meshctl.topology.model import Node, Topology

WATCHERS = 3
"""The number of hosts that run Prometheus and Alertmanager. One surviving host is enough to send alerts."""


def full_hosts(topology: Topology) -> tuple[Node, ...]:
    """Return all hosts except witnesses."""
    return tuple(node for node in topology.nodes if not node.witness)


def watchers(topology: Topology) -> tuple[Node, ...]:
    """Return the hosts that run Prometheus, Alertmanager and the examiner if the topology has `monitoring`."""
    return full_hosts(topology)[:WATCHERS]


def page_servers(topology: Topology) -> tuple[Node, ...]:
    """Return the hosts that serve the status page, which are none without `monitoring.page`."""
    return full_hosts(topology) if topology.monitoring and topology.monitoring.page else ()


def has_witness(topology: Topology) -> bool:
    """Return whether any host is a witness."""
    return any(node.witness for node in topology.nodes)


def has_non_voters(topology: Topology) -> bool:
    """Return whether `voters` leaves out any host."""
    return not all(node.voter for node in topology.nodes)


def manager_hosts(topology: Topology) -> tuple[Node, ...]:
    """Return the hosts that run Ceph's managers and metadata servers.

    These are the voters other than witnesses. If they are too few to include a standby, all full hosts are used.
    """
    voters = tuple(node for node in full_hosts(topology) if node.voter)
    return voters if len(voters) > max(1, len(topology.ceph.filesystems)) else full_hosts(topology)
