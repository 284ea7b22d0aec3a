"""Refuse changes to the database ports, because a running Incus would keep using the old ports and hang."""

from collections.abc import AsyncIterator

from meshctl.contract.cluster import Cluster
from meshctl.contract.edits import Edits
from meshctl.errors import RefusedError

from .central import listeners
from .databases import databases


async def refusals(cluster: Cluster) -> AsyncIterator[RefusedError]:
    """Yield an error for each database whose client port was changed in the topology.

    Changes to the Raft ports are detected in `creation.py` instead, because those ports are stored in the database
    files.
    """
    host, topology = cluster.host(cluster.topology.voters[0]), cluster.topology
    for database in databases(topology):
        before = {one.listener for old in cluster.earlier for one in databases(old) if one.letter == database.letter}
        if (edited := before - {database.listener}) and (present := edited & await listeners(host, database)):
            what = f"{database.schema} listens on {min(present)}, and its port cannot be changed"
            yield RefusedError(host.name, what, advice=f"Undo the edit of the ovn section in {topology.source}.")


EDITS = Edits(refusals=refusals)
