"""Compare the installed and available package versions of the hosts, and find reasons to refuse an upgrade."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from meshctl.contract.upgrade import Upgrade
from meshctl.engine.abilities import Provider
from meshctl.errors import MeshctlError
from meshctl.services.apt import Change, Offer

Offers = Mapping[str, Offer]
"""The installed packages and available upgrades of each host, keyed by host name."""


class UpgradeRefusedError(MeshctlError):
    """The upgrade would leave incompatible versions, or apt cannot perform it."""

    exit_code = 6


def package_names(providers: Sequence[Provider[Upgrade]]) -> tuple[str, ...]:
    """Return the names of all packages that `meshctl upgrade` asks apt to upgrade."""
    return tuple(dict.fromkeys(name for provider in providers for name in provider.offers.packages))


def upgrades(offer: Offer) -> dict[str, Change]:
    """Return the changes to packages that are already installed, omitting newly installed dependencies."""
    return {name: change for name, change in offer.changes.items() if change.old}


def unreadable_list_notes(offers: Offers) -> list[str]:
    """Return a note for each package list that apt could not read, because the list may contain newer versions."""
    return [
        f"{host}: apt skipped a package list that it can't read: {complaint.removeprefix('E: ')}"
        for host, offer in offers.items()
        for complaint in offer.complaints
    ]


def blockers(offers: Offers, providers: Sequence[Provider[Upgrade]]) -> list[str]:
    """Return every reason to refuse the upgrade, each with its fix. The list is empty if there is none."""
    names = package_names(providers)
    ends = {host: _resulting_versions(offer, names) for host, offer in offers.items()}
    found = [reason for host, offer in offers.items() for reason in _apt_blockers(host, offer)]
    return [*found, *_mixed_on_host(ends), *_mixed_between_hosts(ends), *_skews(offers, providers)]


def _apt_blockers(host: str, offer: Offer) -> Iterator[str]:
    if offer.errors:
        yield f"{host}: apt fails: {'; '.join((*offer.errors, *offer.complaints))}"
    if offer.removed:
        yield f"{host}: apt would remove {', '.join(offer.removed)}: run `apt-get -s upgrade` on that host for details"


ResultingVersions = Mapping[str, Mapping[str, Mapping[str, list[str]]]]
"""The binary packages after the upgrade, keyed by host, then by source package, then by version."""


def _mixed_on_host(ends: ResultingVersions) -> Iterator[str]:
    """Yield a message for each source package whose binary packages would have different versions on one host."""
    for host, sources in ends.items():
        for source, versions in sources.items():
            if len(versions) > 1:
                details = "; ".join(f"{version}: {', '.join(names[:3])}" for version, names in sorted(versions.items()))
                yield f"{host}: its repositories are mixed: {source} would have several versions ({details})"


def _mixed_between_hosts(ends: ResultingVersions) -> Iterator[str]:
    """Yield a message for each source package whose version would differ between hosts.

    This happens if the hosts use different repositories, or if a host cannot read its repositories.
    """
    for source in sorted({source for sources in ends.values() for source in sources}):
        hosts: dict[str, list[str]] = defaultdict(list)
        for host, sources in ends.items():
            hosts[" and ".join(sorted(sources.get(source, ())))].append(host)
        if len(hosts) > 1:
            details = "; ".join(
                f"{version or 'none'} on {', '.join(names)}" for version, names in sorted(hosts.items())
            )
            yield (
                f"hosts would have different versions of {source}: {details}. "
                "Compare `apt-cache policy` and `apt-mark showhold` on these hosts"
            )


def _resulting_versions(offer: Offer, names: Sequence[str]) -> dict[str, dict[str, list[str]]]:
    sources = {offer.packages[name].source for name in names if name in offer.packages}
    found: dict[str, dict[str, list[str]]] = {source: defaultdict(list) for source in sorted(sources)}
    for name, package in offer.packages.items():
        if package.source in sources:
            after = offer.changes[name].new if name in offer.changes else package.version
            found[package.source][_without_rebuild(after)].append(name)
    return found


def _without_rebuild(version: str) -> str:
    """Return a version without its binary rebuild suffix (`+b1`), which only architecture-specific packages have."""
    return re.sub(r"\+b\d+$", "", version)


def _skews(offers: Offers, providers: Sequence[Provider[Upgrade]]) -> Iterator[str]:
    for provider in providers:
        package = provider.offers.packages[0]
        changes = [offer.changes[package] for offer in offers.values() if package in upgrades(offer)]
        pairs = dict.fromkeys((upstream(change.old), upstream(change.new)) for change in changes)
        for old, new in pairs:
            if why := provider.offers.unsupported(old, new):
                yield f"{package} {old} → {new}: {why}"


def untested_versions(offers: Offers, providers: Sequence[Provider[Upgrade]]) -> Iterator[str]:
    """Yield a refusal for each untested new version. A host that has missed an upgrade may follow the others."""
    for provider in providers:
        name = provider.offers.packages[0]
        installed = {upstream(offer.packages[name].version) for offer in offers.values() if name in offer.packages}
        offered = {upstream(offer.changes[name].new) for offer in offers.values() if name in upgrades(offer)}
        for version in sorted(offered - installed):
            if why := provider.offers.untested(version):
                yield f"{name} {version}: {why}. Install a newer meshctl, or pass --allow-untested"


def upstream(version: str) -> str:
    """Return the upstream version, without the epoch, the Debian revision and any repack suffix.

    >>> upstream("1:18.2.7+ds-1+deb13u1")
    '18.2.7'
    """
    return re.split(r"[-+~]", version.rpartition(":")[2])[0]
