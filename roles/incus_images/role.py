"""Manage the images in `incus.images` and the cluster-wide Incus settings in `incus.config`."""

import asyncio
from collections.abc import Mapping
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import deleted_settings
from meshctl.services.incus.secret_keys import display_value
from meshctl.topology import Node

from . import files, servers, wanted
from .wanted import Seen, Wanted


class IncusImagesRole(Role):
    """The role for images and Incus settings. It does nothing without `incus.images` or `incus.config`."""

    name: ClassVar[str] = "incus_images"
    summary: ClassVar[str] = "Incus' images, and settings for the whole cluster"
    needs: ClassVar[frozenset[str]] = frozenset({"incus_projects"})
    scope: ClassVar[Scope] = Scope.CLUSTER
    disturbs_host: ClassVar[bool] = False

    def is_in_topology(self) -> bool:
        """Return whether the topology has images or settings for Incus."""
        return bool(self.topology.incus.images or self.topology.incus.config)

    async def foresee(self, cluster: Cluster) -> None:
        if names := [name for name, one in self.topology.incus.images.items() if one.protocol == "oci"]:
            await servers.require_oci(cluster, names[0])

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Apply the Incus settings, then add the images. Raise RefusedError if an image file is missing.

        The settings come first, because they may configure a proxy that the downloads need.
        """
        del node
        await deleted_settings.unset_on_server(
            host, (old.incus.config for old in cluster.earlier), self.topology.incus.config
        )
        if differs := await self._settings(host):
            body = {"config": {name: value for name, (value, _) in differs.items()}}
            await incusapi.change(host, "PATCH", "/1.0", body, reason=f"Incus settings differ: {', '.join(differs)}")
        images = wanted.configured_images(self.topology)
        if not images and not any(old.incus.images for old in cluster.earlier):
            return
        fingerprints, current = await asyncio.gather(files.fingerprints(self.topology), servers.read_images(host))
        files.refuse_missing(host.name, self.topology, images, fingerprints, current)
        for line in wanted.leftover_notes(current, images):
            cluster.note(line)
        for image in images:
            await self._converge_image(host, image, fingerprints.get(image.name, ""), current)

    async def _converge_image(self, host: Host, one: Wanted, fingerprint: str, there: Seen) -> None:
        """Import, download or update one image. A file-based image is left unchanged if `fingerprint` is empty."""
        found = there.named.get((one.project, one.name))
        if one.section.file:
            if fingerprint and not there.fits(one, fingerprint):
                if (one.project, fingerprint) not in there.images:
                    await files.upload(host, self.topology, one)
                await servers.set_alias(host, one, fingerprint, new=found is None)
        elif not there.fits(one, ""):
            await servers.fetch(host, one, there)
        elif found and found.cached:  # a run was interrupted while Incus fetched it
            await servers.refetch_cached(host, one, found)
        elif found and found.auto_update != one.section.auto_update:
            body, path = {"auto_update": one.section.auto_update}, one.within(found.fingerprint)
            await incusapi.change(host, "PATCH", path, body, reason=f"auto_update of the image {one.name} differs")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that the settings match the topology and that each alias refers to the right image."""
        host, images = cluster.leader, wanted.configured_images(self.topology)
        problems = [
            Problem(
                host.name,
                f"the Incus setting {name} differs",
                display_value(name, value),
                display_value(name, seen),
                f"incus config get {name}",
                bootstrap_first("Run bootstrap to set it."),
            )
            for name, (value, seen) in (await self._settings(host)).items()
        ]
        if not images:
            return problems
        fingerprints, current = await asyncio.gather(files.fingerprints(self.topology), servers.read_images(host))
        for image in images:
            found = current.named.get((image.project, image.name))
            if found and (current.fits(image, fingerprints.get(image.name, "")) or fingerprints.get(image.name) == ""):
                continue
            what = f"the image {image.name} of the project {image.project} {'differs' if found else 'is missing'}"
            seen = found.description or found.fingerprint if found else "none"
            command, advice = (
                f"incus image list --project {image.project}",
                bootstrap_first("Run bootstrap to fetch the image."),
            )
            problems.append(Problem(host.name, what, image.description, seen, command, advice))
        return problems

    async def _settings(self, host: Host) -> Mapping[str, tuple[str, str]]:
        """Return the configured and the current value of each setting that differs."""
        configured = self.topology.incus.config
        current = await incusapi.read(host, "/1.0", incusapi.config) if configured else {}
        return {
            name: (value, current.get(name, "")) for name, value in configured.items() if current.get(name, "") != value
        }
