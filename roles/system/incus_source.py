"""Make apt offer the cluster's series of Incus to a host that has no Incus yet."""

import re
from dataclasses import replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services import apt
from meshctl.services.apt import incus_series
from meshctl.services.apt.distributions import BACKPORTED_INCUS, Distribution
from meshctl.services.systemd.removal import erase
from meshctl.topology.risks import UNPATCHED_INCUS

from . import packages

POLICY = ("apt-cache", "policy", "incus")


async def needs_backports(cluster: Cluster, release: Distribution) -> bool:
    """Return whether a new host with this release must take Incus from backports."""
    return release.newer is not None and await incus_series.series_for_new_host(cluster) == BACKPORTED_INCUS


async def remove_backports(host: Host, release: Distribution) -> None:
    """Delete the files with which an earlier run, for another `incus_series`, has selected the backports."""
    if release.newer:
        paths = packages.sources(replace(release, repositories=(release.newer,)), [release.newer])
        await erase(host, *paths, reason="Incus is not taken from backports")


async def _candidate(host: Host) -> str:
    """Return the version of Incus that apt would install."""
    found = re.search(r"Candidate: (\S+)", (await host.query(POLICY)).stdout)
    return found[1] if found else "(none)"


async def update_lists(host: Host) -> None:
    """Update the package lists unless they offer the backported Incus. The gate reports it if they still do not."""
    if incus_series.series_of(await _candidate(host)) == BACKPORTED_INCUS:
        return
    reason = "Incus is taken from backports"
    await host.run(["sh", "-s"], stdin=apt.LISTS + b"refresh </dev/null\n", reason=reason, timeout=apt.UPDATE)


async def problems(host: Host, cluster: Cluster, release: Distribution) -> list[Problem]:
    """Return a problem if the host needs Incus from backports, and apt would install another one.

    apt falls back to the release's own Incus if it cannot read the backports, and that host could not join the others.
    """
    if not await needs_backports(cluster, release):
        return []
    candidate = await _candidate(host)
    if incus_series.series_of(candidate) == BACKPORTED_INCUS:
        return []
    advice = (
        f"Check with `apt-get update` that the host can read {release.codename}-backports, and run the command again. "
        f"A new cluster can do without backports if you set `incus_series` in {cluster.topology.source} to "
        f"{release.incus}, and add `{UNPATCHED_INCUS}` to its list `accept`."
    )
    what, expected = f"apt does not offer Incus {BACKPORTED_INCUS}", f"a version {BACKPORTED_INCUS}.x"
    return [Problem(host.name, what, expected, candidate, " ".join(POLICY), advice, final=True)]
