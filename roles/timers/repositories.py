"""Give the hosts restic and the credentials of the repositories to which they write."""

import json
from dataclasses import asdict

from meshctl.backup.repository.access import configured_access
from meshctl.backup.repository.stored import packages
from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError, UsageError
from meshctl.host.base import File, Host, text
from meshctl.services.apt.software import install_for_section
from meshctl.services.systemd.removal import erase
from meshctl.topology import Topology

from .files import REPOSITORIES


def credentials(topology: Topology, host: str) -> File:
    """Return the file with the `Access` of each destination. Raises RefusedError if a named file is unusable."""
    try:
        accesses = {one.to: asdict(configured_access(topology, one)) for one in topology.repositories.values()}
    except UsageError as error:
        raise RefusedError(host, error.message, advice=error.advice) from None
    return text(json.dumps(accesses), mode=0o600, secret=True)


async def converge(host: Host, cluster: Cluster) -> None:
    if timers := cluster.topology.repositories.values():
        await install_for_section(
            host, cluster, "backup", sorted({name for one in timers for name in packages(one.to)})
        )
        await host.put({REPOSITORIES: credentials(cluster.topology, host.name)})
    else:
        await erase(host, REPOSITORIES, reason="scheduled backups no longer use a repository")
