"""Find the release series of Incus that hosts have, and compare it with the topology's `incus_series`.

The key decides only what the first installation gets, which is Incus 7.0 by default. Afterwards, the installed packages
are the source of truth: a new host follows the others, and only `meshctl upgrade --backports` changes the series.
"""

import asyncio
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.apt import software
from meshctl.services.apt.distributions import BACKPORTED_INCUS, Distribution
from meshctl.topology import Topology
from meshctl.topology.risks import UNPATCHED_INCUS
from meshctl.topology.site import INCUS_SERIES

INSTALLED = ("dpkg-query", "-W", "-f", r"${db:Status-Status} ${Version}\n", "incus", "incus-base")
CLUSTER_CERTIFICATE = "/var/lib/incus/cluster.crt"
"""The file that only a cluster member has. Unlike the API, it shows the membership while Incus is stopped."""

UNPATCHED_SERIES = "6.0"
"""The series whose packages in Debian 12 and 13 lack security fixes. See docs/reference/versions.md."""

_ABSENT = frozenset({"not-installed", "config-files"})


@dataclass(frozen=True, slots=True)
class Installation:
    """A host's release and its Incus."""

    release: Distribution
    series: str
    """The series of the installed Incus, or "" if the host has none."""
    is_member: bool


def series_of(version: str) -> str:
    """Return the series of a package version, or "" if the text is no version.

    >>> series_of("7.0.2-4~bpo13+1"), series_of("1:6.20-debian13"), series_of("(none)")
    ('7.0', '6.20', '')
    """
    found = re.match(r"(?:\d+:)?(\d+\.\d+)", version)
    return found[1] if found else ""


def series_in_listing(listing: str) -> str:
    """Return the series in the output of INSTALLED, or "" if there is none. A half-installed package counts."""
    rows = (line.partition(" ") for line in listing.splitlines())
    return next((series_of(version) for status, _, version in rows if status not in _ABSENT), "")


def newest(series: Iterable[str]) -> str:
    """Return the newest of several series, or "" if all are empty."""
    return max(filter(None, series), key=lambda one: [int(number) for number in one.split(".")], default="")


async def installed_series(host: Host) -> str:
    """Return the series of the host's Incus, or "" if it has none."""
    return series_in_listing((await host.query(INSTALLED, ok=(0, 1))).stdout)


async def series_for_new_host(cluster: Cluster) -> str:
    """Return the series that a host without Incus must get if its distribution has a choice."""
    installed = await cluster.each(lambda _node, host: installed_series(host))
    return newest(installed.values()) or cluster.topology.incus_series or BACKPORTED_INCUS


async def read_installation(host: Host) -> Installation:
    """Return a host's release and its Incus. Raise RefusedError if the release is not supported."""
    system, series, certificate = await asyncio.gather(
        host.query(software.OS_RELEASE),
        installed_series(host),
        host.query(["test", "-e", CLUSTER_CERTIFICATE], ok=(0, 1)),
    )
    return Installation(software.distribution(host, system.stdout), series, bool(series) and certificate.ok)


def refusals(topology: Topology, hosts: Mapping[str, Installation]) -> Iterator[RefusedError]:
    """Yield an error if the members contradict `incus_series`, or else one for each other host that does."""
    wanted = topology.incus_series
    if wanted is None:
        return
    members = {name: host for name, host in hosts.items() if host.is_member}
    if differing := [name for name, host in members.items() if host.series != wanted]:
        yield _member_refusal(topology, wanted, _first_obstacle(differing, members), members)
        return
    for name, host in hosts.items():
        if host.series and host.series != wanted:
            yield _other_incus_refusal(topology, name, host, has_members=bool(members))
        elif not host.series and topology.packages.install and wanted not in host.release.incus_series:
            yield _release_refusal(topology, name, host.release, has_members=bool(members))


def unpatched_refusals(topology: Topology, hosts: Mapping[str, Installation]) -> Iterator[RefusedError]:
    """Yield one error if a new cluster would run Debian's Incus 6.0, and the owner has not accepted that."""
    if UNPATCHED_INCUS in topology.accept or any(host.is_member for host in hosts.values()):
        return
    unpatched = [name for name, host in hosts.items() if _gets_unpatched_incus(topology, host)]
    if unpatched:
        what = "the new cluster would run Incus 6.0.4, whose published vulnerabilities let an image become root"
        advice = (
            f"{_way_to_newer_incus(topology, hosts[unpatched[0]])} To build the cluster with Incus 6.0.4 anyway, add "
            f"`{UNPATCHED_INCUS}` to the list `accept` in {topology.source}."
        )
        yield RefusedError(unpatched[0], what, advice=advice)


def _gets_unpatched_incus(topology: Topology, host: Installation) -> bool:
    series = host.series or topology.incus_series or newest(host.release.incus_series)
    return host.release.id == "debian" and series == UNPATCHED_SERIES


def _way_to_newer_incus(topology: Topology, host: Installation) -> str:
    steps = []
    if host.release.newer is None:
        steps.append("Install Debian 13 on the hosts.")
    elif host.series:
        steps.append("If you need none of the hosts' instances and volumes, run `apt-get purge 'incus*'` on each.")
    if topology.incus_series:
        steps.append(f"Delete `incus_series` from {topology.source}.")
    return " ".join(steps)


def _first_obstacle(names: Sequence[str], members: Mapping[str, Installation]) -> str:
    """Return the member whose advice comes first. A release without a newer Incus must be upgraded before Incus."""
    return next((name for name in names if members[name].release.newer is None), names[0])


def _member_refusal(topology: Topology, wanted: str, name: str, members: Mapping[str, Installation]) -> RefusedError:
    running = newest(member.series for member in members.values())
    if newest([running, wanted]) != wanted:
        what = f"the cluster runs Incus {running}, which cannot be downgraded to {wanted}"
        return RefusedError(name, what, advice=f"{_key_edit(topology, running)}.")
    member = members[name]
    what = f"this member runs Incus {member.series}, and only `meshctl upgrade` changes that to {wanted}"
    return RefusedError(name, what, advice=_upgrade_advice(topology, member, is_begun=running == wanted))


def _upgrade_advice(topology: Topology, member: Installation, *, is_begun: bool) -> str:
    upgrade = f"meshctl upgrade {topology.source}"
    keep = f"{_key_edit(topology, member.series)} if you want to stay with the installed Incus instead."
    if member.release.id != "debian" or member.series != member.release.incus:
        return f"meshctl cannot make this upgrade on {member.release.title}. {keep}"
    if is_begun:
        return f"Other members are already upgraded. Run `{upgrade} --backports` to finish the upgrade."
    if member.release.newer is None:
        return f"Run `{upgrade} --release trixie`, and then `{upgrade} --backports`, which cannot be undone. {keep}"
    return f"Run `{upgrade} --backports`, which cannot be undone. {keep}"


def _other_incus_refusal(topology: Topology, name: str, host: Installation, *, has_members: bool) -> RefusedError:
    what = f"this host already has Incus {host.series}, but `incus_series` is {topology.incus_series}"
    advice = "If you need none of this host's instances and volumes, remove its Incus with `apt-get purge 'incus*'`."
    if not has_members:
        advice = f"{_key_edit(topology, host.series)} to use the installed Incus. {advice}"
    return RefusedError(name, what, advice=advice)


def _release_refusal(topology: Topology, name: str, release: Distribution, *, has_members: bool) -> RefusedError:
    what = f"meshctl cannot install Incus {topology.incus_series} on {release.title}"
    advice = "Install Debian 13 on this host."
    if not has_members:
        advice = f"{_key_edit(topology, newest(release.incus_series))}, or install Debian 13 on the hosts."
    return RefusedError(name, what, advice=advice)


def _key_edit(topology: Topology, series: str) -> str:
    """Return the start of a sentence that tells the owner how to make the topology agree with a series."""
    if series in INCUS_SERIES:
        return f"Set `incus_series` in {topology.source} to {series}"
    return f"Delete `incus_series` from {topology.source}"
