"""Lint rules for Incus images and additional server settings."""

import re
from collections.abc import Iterator

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath

IMAGES: YamlPath = ("incus", "images")

_CONTROLLED_BY = {
    "authorization.": "incus.authorization",
    "oidc.": "incus.oidc",
    "core.bgp_": "uplink.bgp",
    "core.dns_address": "incus.zone_transfers",
    "core.https_address": "incus.api",
    "cluster.https_address": "incus.port",
    "network.ovn.": "ovn",
}
_MEMBER_SPECIFIC = re.compile(r"core\.[a-z_]*address|core\.syslog_socket|storage\.[a-z]*_volume|network\.ovs\..*")
_SECRET = re.compile(r".*(password|secret|_key|\.key|environment)")
_PASSWORD = re.compile(r"://[^/@\s]+:[^/@\s]+@")
"""The pattern for credentials in a URL, such as http://user:password@proxy."""


@rule(Severity.ERROR)
def image_source(topology: Topology) -> Iterator[Hit]:
    """Check that each image comes from either a server or a file.

    If both were configured, the image in use would depend on which of the two Incus received first.
    """
    for name, image in topology.incus.images.items():
        if bool(image.image) == bool(image.file):
            yield (*IMAGES, name), f"set {'only one' if image.file else 'one'} of the keys 'image' and 'file'"
        elif image.protocol != "oci" and ":" in (image.image or ""):
            yield (*IMAGES, name, "image"), "only an image with `protocol: oci` has a colon; name its `server` instead"
        elif image.rootfs and not image.file:
            yield (*IMAGES, name, "rootfs"), "`rootfs` is the second file of a split image; set `file` as well"


@rule(Severity.ERROR)
def image_projects(topology: Topology) -> Iterator[Hit]:
    """Check that each image is assigned only to projects that exist and have their own image store.

    A project with `images: shared` has no image store. It uses the images of the `default` project.
    """
    projects = topology.incus.projects
    for name, one in topology.incus.images.items():
        for project in one.projects:
            if project != "default" and project not in projects:
                yield (*IMAGES, name, "projects"), f"there is no project {project} in incus.projects"
            elif project != "default" and projects[project].images == "shared":
                yield (
                    (*IMAGES, name, "projects"),
                    f"{project} uses the images of the default project (`images: shared`)",
                )


@rule(Severity.RISK)
def image_unencrypted(topology: Topology) -> Iterator[Hit]:
    """Check that images are downloaded over HTTPS.

    Over plain HTTP, an attacker on the path to the server could replace the operating system of every new instance.
    """
    for name, one in topology.incus.images.items():
        if one.image and one.server.startswith("http:"):
            yield (
                (*IMAGES, name, "server"),
                f"the connection to {one.server} is not encrypted; use an https URL, or a `file`",
            )


@rule(Severity.ERROR)
def incus_config(topology: Topology) -> Iterator[Hit]:
    """Check that `incus.config` has no secrets, member-specific settings or settings that other keys control.

    If another topology key controls a setting, the two values would overwrite each other. Secrets do not belong in a
    topology, because many people read it. Set them with `incus config set`; meshctl leaves them unchanged.
    """
    for key, value in topology.incus.config.items():
        if why := why_not_configurable(key) or (
            f"{key} contains a password; set it in Incus" if _PASSWORD.search(value) else ""
        ):
            yield ("incus", "config", key), why


def why_not_configurable(key: str) -> str:
    """Return the reason why `key` is not allowed in `incus.config`, or "" if it is allowed."""
    if other := next((topology_key for prefix, topology_key in _CONTROLLED_BY.items() if key.startswith(prefix)), ""):
        return f"{key} is controlled by `{other}`"
    if _MEMBER_SPECIFIC.fullmatch(key):
        return f"{key} is specific to each host; run: incus config set --target HOST {key}=…"
    return f"{key} is a secret; set it in Incus" if _SECRET.fullmatch(key) else ""
