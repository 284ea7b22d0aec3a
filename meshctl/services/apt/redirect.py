"""Rewrite apt's sources so that they use the site's mirrors, and undo that change.

Entries for the distribution's archives are commented out with a mark, and one new file lists the same suites and
components on the mirrors. Third-party and local repositories are not changed.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence

from meshctl.host.managed import HEADER
from meshctl.services.apt.distributions import Distribution
from meshctl.services.apt.sources import Archive, Entry, entries, switch_sources
from meshctl.topology.site import Packages

MIRRORS = "/etc/apt/sources.list.d/meshctl-mirror.sources"

_MARK = re.compile(r"^#meshctl-mirror:(\w+)# ", re.MULTILINE)
"""The prefix of a disabled line. It records the host's release, because the host may be upgraded later."""

_SECURITY = "-security"
_POCKETS = ("", "-updates", "-backports", "-proposed", "-proposed-updates", _SECURITY)
_COMPONENTS = ("main", "contrib", "non-free", "non-free-firmware", "restricted", "universe", "multiverse")


def redirected(
    files: Mapping[str, str], packages: Packages, release: Distribution, foreign: Collection[str] = ()
) -> dict[str, str]:
    """Return the sources files for the configured mirrors, or the owner's original files if there is no mirror.

    `foreign` lists the URLs whose Release files show that they are third-party repositories.
    """
    result, replaced = {}, []
    for path in sorted(files.keys() - {MIRRORS}):
        result[path] = ""
        for entry in entries(path, _restored(path, files[path], release.codename)):
            if is_official(entry, release, foreign) and _is_replaced(entry, packages):
                replaced.append(entry)
                result[path] += re.sub(r"(?m)^(?=.)", f"#meshctl-mirror:{release.codename}# ", entry.text)
            else:
                result[path] += entry.text
    stanzas = "\n".join(_stanzas(replaced, packages, release))
    return {MIRRORS: f"# {HEADER}\n{stanzas}", **result} if stanzas else result


def is_official(entry: Entry, release: Distribution, foreign: Collection[str]) -> bool:
    """Return whether an entry names the distribution's archive on a server or an installation medium.

    The URL cannot decide this, because a mirror can have any URL. The Release file may never have been downloaded.
    """
    names = {name + pocket for name in (release.codename, "stable", "oldstable") for pocket in _POCKETS}
    return (
        bool(entry.suites)
        and set(entry.suites) <= names
        and set(entry.components) <= set(_COMPONENTS)
        and (not entry.keyring or f"/{release.id}-archive-" in entry.keyring)
        and not any(uri in foreign or uri.startswith("file:") for uri in entry.uris)
    )


def _is_replaced(entry: Entry, packages: Packages) -> bool:
    """Return whether the mirrors offer all suites of an entry. Without its own mirror, the security archive stays."""
    return all(packages.security_mirror if suite.endswith(_SECURITY) else packages.mirror for suite in entry.suites)


def _pocket(suite: str) -> str:
    return "".join(suite.partition("-")[1:])


def _stanzas(replaced: Sequence[Entry], packages: Packages, release: Distribution) -> Iterator[str]:
    """Yield the entries for the mirrors. They have no `Signed-By`, so apt checks them against its trusted keys."""
    required = {"main", "universe"} if release.id == "ubuntu" else {"main"}
    components = sorted(required.union(*(entry.components for entry in replaced)), key=_COMPONENTS.index)
    pockets = {"", *(_pocket(suite) for entry in replaced for suite in entry.suites)} - {_SECURITY}
    for uri, wanted in ((packages.mirror, sorted(pockets)), (packages.security_mirror, [_SECURITY])):
        if uri:
            suites = " ".join(release.codename + pocket for pocket in wanted)
            yield f"Types: deb\nURIs: {uri}\nSuites: {suites}\nComponents: {' '.join(components)}\n"


def _restored(path: str, text: str, codename: str) -> str:
    return "".join(_restored_entry(path, entry.text, codename) for entry in entries(path, text))


def _restored_entry(path: str, text: str, codename: str) -> str:
    """Enable a marked entry. If the host has been upgraded since, rewrite the entry as the upgrade would have."""
    mark, enabled = _MARK.search(text), _MARK.sub("", text)
    if mark is None or mark[1] == codename:
        return enabled
    archives = {
        (uri, suite): Archive("Debian", mark[1] + _pocket(suite))
        for entry in entries(path, enabled)
        for uri in entry.uris
        for suite in entry.suites
    }
    return switch_sources({path: enabled}, archives, mark[1], codename).files[path]
