"""Read the topology and the software versions of the real cluster. No other part of a rehearsal contacts its hosts."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from meshctl.contract.cluster import Cluster
from meshctl.errors import UsageError
from meshctl.host.base import Host
from meshctl.lab.releases import BACKPORTS, CODENAMES, NEWEST, RELEASES, choose_releases
from meshctl.services.apt.distributions import os_release
from meshctl.services.ceph import CONF, topology_history
from meshctl.topology import Topology, loads
from meshctl.topology.standalone import standalone

OFFLINE = "To build the twin from the topology file without contacting the hosts, add --offline."
_PACKAGES = ("frr", "openvswitch-switch", "ovn-host", "ceph-common", "incus")


@dataclass(frozen=True)
class Original:
    """The description of the cluster from which the twin is built."""

    text: str
    topology: Topology
    releases: Mapping[str, str]
    """The lab release of each host, as a key of `RELEASES`."""
    versions: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The versions of the cluster software on each Debian host, by source package."""
    differences: Sequence[str] = ()


def from_file(topology: Topology, releases: Sequence[str]) -> Original:
    """Describe the cluster without contacting it. `releases` has the format of `lab up --release`."""
    chosen = choose_releases([node.name for node in topology.nodes], releases, incus_series=topology.incus_series)
    note = f"the hosts were not contacted, so the twin was built from {topology.source}"
    return _on_one_release(Original(standalone(topology.source), topology, chosen, differences=[note]))


async def from_hosts(cluster: Cluster) -> Original:
    """Read the topology that the last bootstrap stored in the cluster, and the release of each reachable host."""
    host, source = next(iter(cluster.hosts.values())), cluster.topology.source
    text, earlier = await topology_history.read(host) if await host.read(CONF) else ("", [])
    if not text:
        raise UsageError(f"{host.name} has no stored topology, because it was not bootstrapped", advice=OFFLINE)
    topology = loads(text, source)
    systems = dict(zip(cluster.hosts, await asyncio.gather(*map(_system, cluster.hosts.values())), strict=True))
    versions = {name: found for name, (codename, found) in systems.items() if codename in CODENAMES}
    known = {name: _lab_release(*systems[name]) for name in versions}
    fallback = next(iter(known.values()), NEWEST)
    releases = {node.name: known.get(node.name, fallback) for node in topology.nodes}
    notes = [
        f"{name} {f'runs {systems[name][0]}' if name in systems else 'was not reached'}, "
        f"so its twin runs {RELEASES[fallback].title}"
        for name in releases
        if name not in known
    ]
    if earlier:
        notes.append("the cluster's last bootstrap was incomplete, so the hosts may differ from the stored topology")
    return _on_one_release(Original(text, topology, releases, versions, notes))


def _on_one_release(original: Original) -> Original:
    """Give all hosts of the twin the oldest release, because a first bootstrap refuses mixed releases."""
    oldest = max(original.releases.values(), key=lambda key: CODENAMES.index(RELEASES[key].codename))
    newer = [name for name, key in original.releases.items() if RELEASES[key].codename != RELEASES[oldest].codename]
    notes = [
        f"the twin of {name} runs {RELEASES[oldest].title}, because a new cluster needs one release" for name in newer
    ]
    return replace(
        original,
        releases={**original.releases, **dict.fromkeys(newer, oldest)},
        versions={name: found for name, found in original.versions.items() if name not in newer},
        differences=[*original.differences, *notes],
    )


async def software_versions(host: Host) -> dict[str, str]:
    """Return the installed versions of FRR, Open vSwitch, OVN, Ceph and Incus, by source package."""
    result = await host.query(["dpkg-query", "-W", "-f", r"${source:Package} ${Version}\n", *_PACKAGES], ok=(0, 1, 127))
    pairs = (line.partition(" ") for line in result.stdout.splitlines())
    return {source: version for source, _, version in pairs if version}


async def _system(host: Host) -> tuple[str, dict[str, str]]:
    release, versions = await asyncio.gather(host.read("/etc/os-release"), software_versions(host))
    return os_release(release or "").get("VERSION_CODENAME", "an unknown release"), versions


def _lab_release(codename: str, versions: Mapping[str, str]) -> str:
    newer = codename == NEWEST and versions.get("incus", "").startswith(f"{RELEASES[BACKPORTS].incus}.")
    return BACKPORTS if newer else codename
