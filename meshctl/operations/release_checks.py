"""Evaluate the state of the hosts before a Debian release upgrade, and report blocking problems and warnings."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from meshctl.contract.upgrade import Upgrade
from meshctl.engine.abilities import Provider
from meshctl.operations import versions
from meshctl.operations.versions import package_names, upgrades, upstream
from meshctl.services.apt import Offer, distributions
from meshctl.services.apt.distributions import Distribution
from meshctl.services.apt.release import Prospect, Standing
from meshctl.services.apt.sources import Switched

BOOT = 300 * 10**6
"""The free space, in bytes, that Debian's release notes require on a separate /boot partition."""

SPARE = 10**9
"""The disk space, in bytes, to keep free for logs, the new kernel, and the temporary copies that dpkg makes."""

SSHD = (9, 2, 1, 2, 12, 7)
"""The oldest version of sshd that is safe to upgrade remotely, 1:9.2p1-2+deb12u7.

Older versions refuse new connections while libraries are replaced, so a lost connection locks the operator out.
"""


@dataclass(frozen=True, slots=True)
class Outlook:
    """A host's current state, its rewritten apt sources, and the result of its simulated release upgrade."""

    standing: Standing
    sources: Switched
    prospect: Prospect | None
    """The result of the simulated upgrade. It is None if the host is partly upgraded, which prevents a simulation."""

    @property
    def offer(self) -> Offer:
        """The changes that apt would make, which are empty if the upgrade could not be simulated."""
        return self.prospect.offer if self.prospect else Offer({}, {}, (), frozenset(), (), (), False, frozenset())


Outlooks = Mapping[str, Outlook]
"""The state and simulated release upgrade of each host, keyed by host name."""


def target(name: str) -> Distribution | None:
    """Return the release with this codename, or None if hosts cannot be upgraded to it."""
    found = (one for one in distributions.SUPPORTED if one.codename == name)
    return next((one for one in found if one.id == "debian" and not one.caveat and previous(one)), None)


def previous(release: Distribution) -> Distribution | None:
    """Return the preceding release. Debian does not support upgrades that skip a release."""
    return distributions.find(release.id, str(int(release.version) - 1))


def unsupported_hosts(standings: Mapping[str, Standing], old: Distribution, new: Distribution) -> Iterator[str]:
    """Yield a message for each host that runs neither the old nor the new release."""
    for host, one in standings.items():
        if one.id != "debian" or one.codename not in {old.codename, new.codename}:
            yield f"{host} runs {one.title}: only {old.title} can be upgraded to {new.title}"


def blockers(outlooks: Outlooks, providers: Sequence[Provider[Upgrade]], new: Distribution) -> list[str]:
    """Return every reason to refuse the release upgrade, each with its fix. The list is empty if there is none."""
    names = package_names(providers)
    pending = {host: one for host, one in outlooks.items() if one.prospect}
    # The upgrade removes obsolete packages. That is a problem only if the cluster needs one of them.
    offers = {host: replace(one.offer, removed=_removed_packages(one.offer, names)) for host, one in pending.items()}
    found = [reason for host, one in pending.items() for reason in _host_blockers(host, one, new, names)]
    return [*found, *versions.blockers(offers, providers), *_version_blockers(offers, providers)]


def _removed_packages(offer: Offer, names: Sequence[str]) -> tuple[str, ...]:
    return tuple(name for name in offer.removed if name in names)


def _host_blockers(host: str, one: Outlook, new: Distribution, names: Sequence[str]) -> Iterator[str]:
    standing = one.standing
    if not one.sources.debian:
        yield f"{host}: apt has no working Debian repository: run `apt-get update` on that host to see why"
    if standing.codename == new.codename:
        return
    if standing.default:
        yield (
            f"{host}: apt is configured to prefer {standing.default}, which will no longer be in its sources: remove "
            "APT::Default-Release from /etc/apt/apt.conf.d"
        )
    if _numbers(standing.sshd) < SSHD:
        yield (
            f"{host}: its sshd ({standing.sshd}) would refuse new connections during the upgrade: "
            "run `apt-get install openssh-server` on that host first"
        )
    yield from _space_blockers(host, one.prospect) if one.prospect else ()
    if staying := [name for name in names if name in one.offer.packages and name not in one.offer.changes]:
        yield (
            f"{host}: {', '.join(staying)} would not be upgraded: they are held back (`apt-mark showhold`), pinned "
            "(/etc/apt/preferences.d), or come from another repository and are newer than Debian's"
        )


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r"\d+", version.partition(":")[2]))


def _space_blockers(host: str, prospect: Prospect) -> Iterator[str]:
    needed: dict[str, int] = defaultdict(int)
    sizes = {"/usr": max(prospect.growth, 0) + SPARE, "/var/cache/apt/archives": prospect.download, "/boot": 0}
    free = dict(prospect.space.values())
    for directory, (mount, _free) in prospect.space.items():
        needed[mount] += BOOT if mount == "/boot" else sizes[directory]
    for mount, size in needed.items():
        if free[mount] < size:
            yield (
                f"{host}: {free[mount] // 10**6} MB are free on {mount}, but the upgrade needs {size // 10**6} MB: "
                "free space with `apt-get clean` and `apt-get autoremove --purge` on that host"
            )


def _version_blockers(offers: Mapping[str, Offer], providers: Sequence[Provider[Upgrade]]) -> Iterator[str]:
    """Yield an error if the new release changes the version of a daemon that cannot run with mixed versions.

    Hosts are upgraded one at a time, so such a daemon would be unavailable until the last host is upgraded.
    """
    for provider in providers:
        package = provider.offers.packages[0]
        if not any(daemons.together for daemons in provider.offers.daemons):
            continue
        changes = [offer.changes[package] for offer in offers.values() if package in upgrades(offer)]
        for old, new in dict.fromkeys((upstream(change.old), upstream(change.new)) for change in changes):
            if old != new:
                yield (
                    f"{package} {old} → {new}: all cluster members must run the same version. Upgrade all "
                    f"hosts to {new} first, with `meshctl upgrade`"
                )


def notes(outlooks: Outlooks, new: Distribution) -> Iterator[str]:
    """Yield notes on how the upgrade affects the operator's own configuration. Each note lists the affected hosts."""
    hosts_by_note: dict[str, list[str]] = defaultdict(list)
    for host, one in outlooks.items():
        for note in _notes(one, new):
            hosts_by_note[note].append(host)
    yield from (f"{', '.join(hosts)}: {note}" for note, hosts in hosts_by_note.items())


def _notes(one: Outlook, new: Distribution) -> Iterator[str]:
    if one.standing.codename == new.codename:
        return
    for source in one.sources.off:
        yield (
            f"the upgrade disables the apt source {source}, which is not part of {new.title}. "
            "Its packages stay installed where possible"
        )
    if one.standing.settings:
        yield f"{new.title} doesn't read /etc/sysctl.conf: move its settings to a file in /etc/sysctl.d"
    for device in one.standing.plain:
        options = "cipher=aes-cbc-essiv:sha256,size=256,hash=ripemd160"
        yield f"{device} needs `{options}` in /etc/crypttab before the upgrade, because cryptsetup's defaults change"
