"""Check that the operating system releases of new hosts can form one Ceph cluster.

A monitor map names the oldest Ceph release that its monitors may run, and an older monitor crashes. The first bootstrap
takes that release from the host that creates the map.
"""

from collections.abc import Iterator, Mapping

from meshctl.contract.role import Problem
from meshctl.services.apt import distributions
from meshctl.services.apt.distributions import Distribution

from .parse import HostFacts


def problems(facts: Mapping[str, HostFacts]) -> Iterator[Problem]:
    """Refuse a new cluster on different releases, and a new host with an older release than all members."""
    found = {name: one for name, host in facts.items() if (one := distributions.find(host.os_id, host.os_version))}
    members = [release for name, release in found.items() if facts[name].fsid]
    if not members:
        yield from _unequal_founders(found)
        return
    oldest = min(members, key=_version)
    for name, release in found.items():
        if {one.id for one in members} == {release.id} and _version(release) < _version(oldest):
            yield _refusal(name, "the new host runs an older release than the cluster", oldest, release)


def _unequal_founders(found: Mapping[str, Distribution]) -> Iterator[Problem]:
    for name, release in found.items():
        if release != (newest := max(found.values(), key=_version)):
            yield _refusal(name, "the hosts of a new cluster run different releases", newest, release)


def _version(release: Distribution) -> list[int]:
    return [int(part) for part in release.version.split(".")]


def _refusal(host: str, what: str, expected: Distribution, seen: Distribution) -> Problem:
    return Problem(
        host, what, expected.title, seen.title, "cat /etc/os-release",
        f"Install {expected.title} on this host, because a Ceph monitor can crash among newer ones.",
        final=True, refused=True,
    )  # fmt: skip
