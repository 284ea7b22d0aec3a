"""The Debian releases that lab hosts can run, and the choice of a release for each host."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from meshctl.lab.errors import LabError


@dataclass(frozen=True, slots=True)
class Release:
    """A Debian release that `lab up` offers."""

    codename: str
    title: str
    incus: str
    """The Incus release series, such as 6.0."""
    backports: bool = False
    """Whether Incus comes from the release's backports."""
    lacks: frozenset[str] = frozenset()
    """The cluster packages that do not exist in this release, because other packages contain their programs."""
    from_sid: tuple[str, ...] = ()
    """The source packages that Debian testing lacks, and that come from Debian unstable."""

    @property
    def second_suite(self) -> str:
        """The suite from which `preference` takes some packages, or "" if the release needs none."""
        return "sid" if self.from_sid else f"{self.codename}-backports" if self.backports else ""


NEWEST = "trixie"
BACKPORTS = "trixie-backports"
"""The release that replaces Debian 13 unless the lab is to run Incus 6.0."""

RELEASES = {
    NEWEST: Release("trixie", "Debian 13", "6.0"),
    BACKPORTS: Release("trixie", "Debian 13 with its backports", "7.0", backports=True),
    "bookworm": Release("bookworm", "Debian 12", "6.0", backports=True, lacks=frozenset({"ceph-volume"})),
    "forky": Release("forky", "Debian testing", "7.0", from_sid=("ovn", "rclone")),
}
CODENAMES = tuple(dict.fromkeys(release.codename for release in RELEASES.values()))

# Incus needs newer QEMU and firmware than Debian 12 has. The `system` role pins the same packages on real hosts.
_SOURCES = ("incus", "qemu", "seabios", "ipxe", "edk2")


def preference(release: Release) -> str:
    """Return the apt preferences that take only the necessary packages from the release's second suite."""
    packages = " ".join(f"src:{source}" for source in release.from_sid or _SOURCES)
    others = "\nPackage: *\nPin: release n=sid\nPin-Priority: 100\n" if release.from_sid else ""
    return f"Package: {packages}\nPin: release n={release.second_suite}\nPin-Priority: 500\n{others}"


def choose_releases(
    hosts: Iterable[str],
    asked: Sequence[str],
    *,
    backports: bool | None = None,
    now: Mapping[str, str] | None = None,
    incus_series: str | None = None,
) -> dict[str, str]:
    """Return the release of each host, as a key of RELEASES.

    `asked` lists the requested releases. An entry is either `RELEASE` for all hosts, or `HOST=RELEASE`, which takes
    precedence. `now` maps hosts to their current releases, which apply if no entry covers a host. If `backports` is
    None, an existing lab keeps its choice, and a new one follows `incus_series`. Raise LabError for an unknown host or
    release, or if the releases cannot form one cluster.
    """
    names = list(hosts)
    for_all = [word for word in asked if "=" not in word]
    for_one = dict(word.split("=", 1) for word in asked if "=" in word)
    if len(set(for_all)) > 1:
        raise LabError(
            f"more than one release was given for all hosts: {' and '.join(for_all)}",
            advice=f"To set the release of one host, use --release {names[-1]}={for_all[-1]}.",
        )
    for host in for_one.keys() - set(names):
        raise LabError(f"the topology has no host {host}", advice=f"The topology's hosts are {', '.join(names)}.")
    for word in (*for_all, *for_one.values()):
        if word not in CODENAMES:
            raise LabError(
                f"the lab has no release {word!r}", advice=f"The available releases are {', '.join(CODENAMES)}."
            )
    default = {} if for_all or backports else now or {}
    found = {host: for_one.get(host) or default.get(host) or (*for_all, NEWEST)[0] for host in names}
    if backports is None:
        backports = BACKPORTS in now.values() if now else _needs_backports(found, incus_series)
    if backports:
        found = {host: BACKPORTS if release == NEWEST else release for host, release in found.items()}
    _check(found)
    return found


def _needs_backports(found: Mapping[str, str], incus_series: str | None) -> bool:
    """Return whether a new lab gets Incus 7.0. Without `incus_series`, it does unless a host has Debian 12."""
    if incus_series:
        return incus_series == RELEASES[BACKPORTS].incus
    return "bookworm" not in found.values()


def _check(found: Mapping[str, str]) -> None:
    """Raise LabError if the releases have different Incus versions, which an Incus cluster does not allow."""
    kinds = [RELEASES[name] for name in dict.fromkeys(found.values())]
    if len({kind.incus for kind in kinds}) > 1:
        raise LabError(
            f"{' and '.join(f'{kind.title} (Incus {kind.incus})' for kind in kinds)} cannot form one cluster: "
            "Incus requires the same version on all members",
            advice="Omit --backports and `incus_series`, or use --release trixie for all hosts.",
        )
