"""Download images from image servers.

Each download request includes the alias to create. Without an alias, Incus rejects the request if it already has the
image.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.upgrade import release
from meshctl.errors import CommandError, RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.apt import incus_series
from meshctl.services.incus.images import SYNCING

from . import wanted
from .wanted import Found, Seen, Wanted

_OCI = (6, 3)
"""The first release with OCI images. The next one with long-term support is 7.0."""
DOWNLOAD = 1800.0
"""Timeout for downloading an image and copying it to the other members, in seconds."""


async def read_images(host: Host) -> Seen:
    """Return the images of all projects."""
    return await incusapi.read(host, wanted.LISTING, wanted.parse_images)


async def _coming_series(cluster: Cluster) -> list[str]:
    """Return the series of Incus that the first bootstrap installs."""
    if cluster.topology.incus_series:
        return [cluster.topology.incus_series]
    found = await incus_series.read_installation(cluster.leader)
    return [incus_series.newest(found.release.incus_series)]


async def require_oci(cluster: Cluster, name: str) -> None:
    """Raise RefusedError unless the installed Incus, or else the one that will be installed, can run OCI images."""
    topology = cluster.topology
    found = await cluster.each(lambda _node, host: host.query(["apt-cache", "policy", "incus"]))
    text = "".join(result.stdout for result in found.values())
    installed = re.findall(r"Installed: (?:\d:)?(\d\S*)", text)
    versions = installed or await _coming_series(cluster)
    if min(map(release, versions), default=()) >= _OCI:
        return
    advice = f"Set `incus_series` in {topology.source} to 7.0, which needs Debian 13."
    if installed:
        advice = (
            f"Run `meshctl upgrade {topology.source} --backports` first. If the cluster is not built yet, build it "
            "without that image and its instances."
        )
    what = f"the OCI image {name} needs Incus 7, and the hosts have {min(versions, default='none')}"
    raise RefusedError(cluster.leader.name, what, advice=advice)


async def fetch(host: Host, one: Wanted, there: Seen) -> None:
    """Download an image. A replacement gets a temporary alias first, so that the old image stays available."""
    if (one.project, one.name) not in there.named:
        await _fetch(host, one)
        return
    temporary = replace(one, name=one.name + wanted.TEMPORARY_SUFFIX)
    found = there.named.get((one.project, temporary.name))
    if found and found.description != one.description:  # an interrupted run fetched a different image
        await _delete_alias(host, temporary)
        found = None
    if found := found or await _fetch(host, temporary):
        await set_alias(host, one, found.fingerprint, new=False)
        await _delete_alias(host, temporary)


async def _fetch(host: Host, one: Wanted, more: Iterable[Mapping[str, str]] = ()) -> Found | None:
    """Download the image with its alias and the aliases in `more`, and return it, or None in a dry run."""
    section = one.section
    source = {"type": "image", "mode": "pull", "alias": section.image, "image_type": section.type}
    source |= {"server": section.server, "protocol": section.protocol, "certificate": section.certificate}
    named = [{"name": one.name, "description": one.description}, *more]
    body = {"source": source, "auto_update": section.auto_update, "aliases": named}
    reason = f"there is no image {one.name}"
    done = await incusapi.change(host, "POST", one.within(), body, reason=reason, timeout=DOWNLOAD, ok=(0, 1))
    if not done.ok and SYNCING not in done.stderr:
        raise CommandError(host.name, done.argv, done.status, done.stderr)
    found = (await read_images(host)).named.get((one.project, one.name))
    return await refetch_cached(host, one, found) if found and found.cached else found


async def refetch_cached(host: Host, one: Wanted, cached: Found) -> Found | None:
    """Download a cached image again as a permanent image, because Incus deletes unused cached images.

    The image's other aliases in the project are recreated, including manually created aliases.
    """
    named = (await read_images(host)).named.items()
    others = [
        {"name": name, "description": found.description}
        for (project, name), found in named
        if (project, found.fingerprint) == (one.project, cached.fingerprint) and name != one.name
    ]
    reason = f"the image {one.name} is only cached"
    await incusapi.change(host, "DELETE", one.within(cached.fingerprint), None, reason=reason)
    return await _fetch(host, one, others)


async def set_alias(host: Host, one: Wanted, fingerprint: str, *, new: bool) -> None:
    """Create an alias for an image, or point an existing alias to the image."""
    body = {"target": fingerprint, "description": one.description}
    if new:
        path, reason = one.within("aliases"), f"the image {one.name} has no alias"
        await incusapi.change(host, "POST", path, {"name": one.name, **body}, reason=reason)
    else:
        reason = f"the alias {one.name} refers to a different image"
        await incusapi.change(host, "PUT", one.within("aliases", one.name), body, reason=reason)


async def _delete_alias(host: Host, one: Wanted) -> None:
    await incusapi.change(host, "DELETE", one.within("aliases", one.name), None, reason="the alias was temporary")
