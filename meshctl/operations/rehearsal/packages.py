"""Give the twin's hosts the package updates that the real hosts would install."""

import re
from collections.abc import Callable, Mapping

from meshctl.contract.upgrade import Upgrade
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.host.base import Host, text
from meshctl.lab import running
from meshctl.lab.image import nextrelease
from meshctl.lab.names import paths
from meshctl.lab.releases import RELEASES
from meshctl.operations.versions import package_names

from .original import Original, software_versions
from .twin import Hosts, Twin

_STATUS = "/var/lib/dpkg/status"


async def version_differences(hosts: Hosts, original: Original) -> list[str]:
    """Describe the software of which the twin has a different version than the real hosts."""
    lines = [
        f"the twin starts with {source} {version} instead of {original.versions[name][source]}"
        for name, host in hosts.items()
        for source, version in (await software_versions(host)).items()
        if original.versions.get(name, {}).get(source, version) != version
    ]
    return list(dict.fromkeys(lines))


async def offer_updates(twin: Twin, original: Original, progress: Callable[[str], None]) -> None:
    """Download the current cluster packages on this machine, and give them to the twin as a local mirror."""
    async with twin.hosts() as hosts:
        for name, host in hosts.items():
            await _record_older_versions(host, original.versions.get(name, {}))
    names = package_names(providers(roles_of(twin.topology), Upgrade))
    releases = {RELEASES[key].codename: RELEASES[key] for key in original.releases.values()}
    await nextrelease.offer(
        running.existing_plan(twin.name),
        lambda old: nextrelease.updates(old, releases[old.codename], names),
        progress,
        cache=paths(twin.name).base / "mirrors",  # Updates change daily, so they are deleted with the twin.
    )


async def _record_older_versions(host: Host, real: Mapping[str, str]) -> None:
    """Label a twin's packages with the real host's older versions, so that apt upgrades the same packages.

    The lab's image may already contain the updates, and Debian's mirrors do not keep superseded versions.
    """
    status = await host.read(_STATUS) or ""
    for source, version in (await software_versions(host)).items():
        compare = ["dpkg", "--compare-versions", "--", real.get(source, version), "lt", version]
        if (await host.query(compare, ok=(0, 1))).ok:
            status = relabel_packages(status, source, version, real[source])
    await host.put({_STATUS: text(status)})


def relabel_packages(status: str, source: str, installed: str, label: str) -> str:
    """Replace a version in dpkg's status file, in all packages that are built from one source package."""
    built_from = re.compile(rf"^(Package|Source): {re.escape(source)}( |$)", re.MULTILINE)
    return "\n\n".join(one.replace(installed, label) if built_from.search(one) else one for one in status.split("\n\n"))
