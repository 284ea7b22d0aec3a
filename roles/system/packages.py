"""Configure the apt repositories that are needed in addition to the distribution's main archive."""

from collections.abc import Sequence

from meshctl.host.base import Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.apt.distributions import Distribution, Repository


async def repositories(host: Host, release: Distribution) -> tuple[Repository, ...]:
    """Return the additional apt repositories that meshctl must configure on the host.

    A repository that another sources file already lists is omitted, because apt fails if the same suite is listed twice
    with different signing keys.
    """
    needed = []
    for repository in release.repositories:
        ours = f"--exclude={repository.name}.sources"
        listed = rf"^[^#]*[[:space:]]{release.codename}{repository.pocket}([[:space:]]|$)"
        argv = ["grep", "-rqsE", ours, listed, *_SOURCES]
        if not repository.pocket or not (await host.query(argv, ok=(0, 1, 2))).ok:
            needed.append(repository)
    return tuple(needed)


def sources(release: Distribution, needed: Sequence[Repository]) -> Files:
    """Return the apt sources and preferences files for the additional repositories."""
    files = {f"/etc/apt/sources.list.d/{repo.name}.sources": text(_source(repo, release)) for repo in needed}
    preferred = {f"/etc/apt/preferences.d/{repo.name}.pref": repo for repo in release.repositories if repo.preferred}
    return files | {path: text(_preference(repo, release)) for path, repo in preferred.items()}


_SOURCES = ("/etc/apt/sources.list", "/etc/apt/sources.list.d")


def _source(repository: Repository, release: Distribution) -> str:
    return (
        f"# {HEADER}\n"
        "Types: deb\n"
        f"URIs: {repository.uri}\n"
        f"Suites: {release.codename}{repository.pocket}\n"
        f"Components: {repository.components}\n"
        f"Signed-By: {repository.keyring}\n"
    )


def _preference(repository: Repository, release: Distribution) -> str:
    return (
        f"# {HEADER}\n"
        f"Package: {' '.join(f'src:{source}' for source in repository.preferred)}\n"
        f"Pin: release n={release.codename}{repository.pocket}\n"
        "Pin-Priority: 500\n"
    )
