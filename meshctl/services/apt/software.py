"""Determine which packages a host needs, and install them in stages while other roles configure the host.

dpkg runs only one installation at a time. The packages are therefore installed in the order in which they are needed:
first for the system and the network, then for Ceph, then for Incus. No role waits for packages that only a later role
needs.
"""

import asyncio
from collections.abc import Sequence
from pathlib import Path

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import RefusedError
from meshctl.host.base import Action, Files, Host
from meshctl.services import apt
from meshctl.services.apt import distributions
from meshctl.services.apt.distributions import Distribution
from meshctl.topology import Node, Topology

INSTALL = apt.CHANGE + Path(apt.__file__).with_name("install.sh").read_bytes()

AHEAD = "/var/cache/apt/meshctl"
"""The cache directory for packages that are downloaded in advance and installed by a later role."""

OS_RELEASE = ("cat", "/etc/os-release")


def distribution(host: Host, os_release: str) -> Distribution:
    """Return the host's distribution.

    Raise RefusedError if the distribution is not supported. The preflight checks normally report this problem earlier.
    """
    values = distributions.os_release(os_release)
    found = distributions.find(values.get("ID", ""), distributions.version_of(values))
    if found is None:
        raise RefusedError(
            host.name,
            f"the host runs {values.get('PRETTY_NAME', 'an unknown system')}; "
            f"the supported systems are {distributions.titles()}",
            advice="Install a supported system on the host. meshctl does not know the package names of other systems.",
        )
    return found


def wanted(topology: Topology, release: Distribution) -> tuple[str, ...]:
    """Return all packages that a host needs, sorted by name."""
    drivers = {pool.kind for pool in topology.incus.storage.values()}
    tools = {package for driver in drivers for package in distributions.POOLS.get(driver, ())}
    gateway = (*distributions.GATEWAY, distributions.BOTO) if topology.ceph.gateway else ()
    tools |= {distributions.FUSE} if topology.ceph.filesystems else set()
    machines = release.machines if topology.incus.virtual_machines else ()
    return tuple(
        sorted({*release.packages, *topology.packages.extra, *tools, *gateway, *machines, *distributions.TOOLS})
    )


def essential(packages: Sequence[str], topology: Topology) -> list[str]:
    """Return only those of `packages` that the cluster cannot work without.

    The packages for diagnostic tools, backups and virtual machines are optional, because a cluster that an older
    meshctl created may lack them.
    """
    optional = {*distributions.TOOLS, distributions.FUSE, distributions.BOTO}
    optional |= set(() if topology.vm_disks else distributions.MACHINES)
    return [package for package in packages if package in topology.packages.extra or package not in optional]


def of_role(role: str, packages: Sequence[str], topology: Topology) -> list[str]:
    """Return the packages that the named role installs or checks.

    If `packages.install` is false, the operator installs the packages. The `system` role then checks all essential
    packages, so that a single run reports every missing package.
    """
    if not topology.packages.install:
        return essential(packages, topology) if role == distributions.FIRST else []
    return [package for package in packages if distributions.installing_role(package) == role]


def query(topology: Topology, *more: str) -> list[str]:
    """Return the dpkg-query command that lists the state of the required packages.

    The command covers all supported distributions, so it can run before the host's distribution is known. It exits with
    1 if dpkg does not know one of the packages.
    """
    known = sorted({package for release in distributions.SUPPORTED for package in wanted(topology, release)} | {*more})
    return ["dpkg-query", "-W", "-f", r"${Package}\t${db:Status-Status}\t${db:Status-Eflag}\n", *known]


def missing(packages: Sequence[str], listing: str) -> list[str]:
    """Return the packages that are not fully installed according to the dpkg-query output in `listing`."""
    rows = [line.split("\t") for line in listing.splitlines()]
    installed = {row[0] for row in rows if row[1:3] == ["installed", "ok"]}
    return [package for package in packages if package not in installed]


async def installed(host: Host, package: str) -> bool:
    """Return whether the host has a package."""
    result = await host.query(["dpkg-query", "-W", "-f", "${db:Status-Status}", package], ok=(0, 1))
    return result.stdout == "installed"


async def install(
    host: Host, cluster: Cluster, release: Distribution, packages: Sequence[str], *, later: Sequence[str] = ()
) -> None:
    """Install the packages and check the result. The packages in `later` are downloaded at the same time."""
    foreign = [repository for repository in release.repositories if repository.key]
    keys = [word for one in foreign for word in one.key_words]
    result = await host.run(
        ["sh", "-s", "--", *keys, "--", *packages, *(["--", *later] if later else [])],
        stdin=INSTALL,
        reason=Action(f"install {', '.join(packages)}"),
        timeout=cluster.topology.timeouts.packages,
    )
    for line in result.stderr.splitlines():
        cluster.note(f"{host.name}: apt skipped a package list that it can't read: {line.removeprefix('E: ')}")

    async def probe() -> str:
        return ", ".join(missing(packages, (await host.query(query(cluster.topology, *packages), ok=(0, 1))).stdout))

    await host.until("packages", probe, timeout=2)


async def install_for_section(
    host: Host, cluster: Cluster, section: str, packages: Sequence[str], *, first: Files | None = None
) -> None:
    """Install the missing packages for an optional topology section, after writing the files in `first`.

    Raise RefusedError if packages are missing and `packages.install` is false.
    """
    listing = await host.query(query(cluster.topology, *packages), ok=(0, 1))
    if not (lacking := missing(packages, listing.stdout)):
        return
    if not cluster.topology.packages.install:
        advice = f"Run apt-get install {' '.join(lacking)}, or let meshctl install them (`packages.install`)."
        raise RefusedError(host.name, f"the packages for `{section}` are missing", advice=advice)
    release = distribution(host, (await host.query(OS_RELEASE)).stdout)
    await host.put(first or {})
    await install(host, cluster, release, lacking)


def problems(node: Node, lacking: Sequence[str]) -> list[Problem]:
    """Return a health check problem that lists the missing packages, or an empty list if no package is missing."""
    if not lacking:
        return []
    what = f"the package {lacking[0]} is missing" if len(lacking) == 1 else f"{len(lacking)} packages are missing"
    return [
        Problem(
            node.name, what, "all packages installed", ", ".join(lacking),
            f"dpkg-query -W {' '.join(lacking)}",
            f"Run apt-get install {' '.join(lacking)}, or let meshctl install them (`packages.install`).", final=True,
        )
    ]  # fmt: skip


class Packages(Role):
    """A role whose only task is to install the packages that later roles need."""

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install this role's packages if they are missing."""
        del node
        release, lacking = await self._missing_packages(host)
        if lacking:
            await install(host, cluster, release, lacking)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that this role's essential packages are installed on every host."""
        found = await cluster.each(lambda _node, host: self._missing_packages(host))
        lacking = {name: essential(absent, self.topology) for name, (_, absent) in found.items()}
        return [problem for node in cluster.topology.nodes for problem in problems(node, lacking[node.name])]

    async def _missing_packages(self, host: Host) -> tuple[Distribution, list[str]]:
        system, listing = await asyncio.gather(host.query(OS_RELEASE), host.query(query(self.topology), ok=(0, 1)))
        release = distribution(host, system.stdout)
        return release, missing(of_role(self.name, wanted(self.topology, release), self.topology), listing.stdout)
