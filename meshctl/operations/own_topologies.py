"""Remember the topologies that this operator has applied, so that the edits of another owner can be told from them."""

import hashlib

from meshctl.contract.cluster import Cluster
from meshctl.host.wait import listed
from meshctl.state import StateFolder
from meshctl.topology.undone import undone_edits

APPLIED = "applied-topology"
"""The file in the state directory with the topology of the last bootstrap, or of `state fetch` before the first."""
_CHECKSUMS = "own-topologies"
"""The file with the checksum of each topology that a run from this state directory may have stored in the cluster."""


def _checksum(text: str) -> bytes:
    return hashlib.sha256(text.encode()).hexdigest()[:16].encode()


def record_use(state: StateFolder, text: str) -> None:
    """Record a topology before a run that may store it."""
    known = state.read_secret(_CHECKSUMS) or b""
    if _checksum(text) not in known.split():
        state.write_secret(_CHECKSUMS, known + _checksum(text) + b"\n")


def record_applied(state: StateFolder, text: str) -> None:
    """Record the topology from which the operator's next edits start."""
    if state.read_secret(APPLIED) != text.encode():
        state.write_secret(APPLIED, text.encode())


def record_fetched(state: StateFolder, text: str) -> None:
    """Record the topology from which a new operator starts. An earlier record stays, because its file may be in use."""
    if not state.read_secret(APPLIED):
        record_applied(state, text)


def describe_undone_edits(cluster: Cluster, stored: str, text: str) -> str:
    """Say which edits in the `stored` topology of another owner the operator's `text` would undo, or return ""."""
    if stored in {"", text} or not (base := cluster.state.read_secret(APPLIED)):
        return ""
    own = (cluster.state.read_secret(_CHECKSUMS) or b"").split()
    keys = [] if _checksum(stored) in own else undone_edits(base.decode(), stored, text)
    if not keys:
        return ""
    source = cluster.topology.source
    return f"{source} is older than the cluster's topology, and would undo another owner's edits of {listed(keys)}"
